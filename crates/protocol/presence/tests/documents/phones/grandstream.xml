<?xml version="1.0" encoding="UTF-8"?>
<presence xmlns="urn:ietf:params:xml:ns:pidf" xmlns:dm="urn:ietf:params:xml:ns:pidf:data-model" xmlns:rpid="urn:ietf:params:xml:ns:pidf:rpid" xmlns:vedette="urn:vedette:presence" entity="sip:alice@lab.test">
<tuple id="status"><status><basic>open</basic></status><contact>sip:alice@lab.test</contact><note>Ringing</note></tuple>
<dm:person id="person"><rpid:activities><rpid:note>Ringing</rpid:note></rpid:activities><vedette:status>ringing</vedette:status><dm:note>Ringing</dm:note></dm:person>
</presence>
