<extension name="vedette-ask" continue="true">
  <condition><action application="set" inline="true" data="vedette=ring"/></condition>
  <condition field="destination_number" expression="^1\d\d$"/>
  <condition field="${destination_number}${vedette_passed}" expression="^(\d+)\b(?!.*,\1\b)"/>
  <condition field="${curl(http://192.0.2.10:8080/v1/call-decision?called=${destination_number}@acme.example&amp;caller=${url_encode(${caller_id_number})} timeout 1 append_headers 'Authorization: Bearer the-token-of-acme')}"
             expression='(?|"action":"(refuse)"|"target":"sip:([0-9+*]+)@acme\.example")'>
    <action application="set" inline="true" data="vedette=$1"/>
  </condition>
</extension>
<extension name="vedette-refuse">
  <condition field="${vedette}" expression="^refuse$"><action application="respond" data="480"/></condition>
</extension>
<extension name="vedette-forward">
  <condition field="${vedette}" expression="^([0-9+*]+)$">
    <action application="set" data="sip_h_Diversion=&lt;sip:${destination_number}@acme.example&gt;;reason=unconditional"/>
    <action application="set" data="vedette_passed=${vedette_passed},${destination_number}"/>
    <action application="transfer" data="$1 XML ${context}"/>
  </condition>
</extension>
