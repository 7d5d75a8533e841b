<?xml version="1.0" encoding="UTF-8"?>
<presence>
<presentity uri="sip:alice@lab.test;method=SUBSCRIBE"/>
<atom id="1">
<address uri="sip:alice@lab.test;user=ip" priority="0.800000">
<status status="inuse"/>
<msnsubstatus substatus="onthephone"/>
</address>
</atom>
</presence>
