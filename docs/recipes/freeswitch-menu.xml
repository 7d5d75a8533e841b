<extension name="vedette-menu">
  <condition field="${user_name} ${destination_number}" expression="^(\w+) \*48$">
    <action application="answer"/>
    <action application="play_and_get_digits" data="1 1 3 5000 # vedette-menu.wav silence_stream://250 digit [1-6]"/>
    <action application="set" data="curl_timeout=3"/>
    <action application="curl" data="http://192.0.2.10:8080/v1/feature-codes/*48 content-type application/json append_headers 'Authorization: Bearer the-token-of-acme' post {&quot;account&quot;:&quot;$1@acme.example&quot;,&quot;digit&quot;:&quot;${digit}&quot;}"/>
    <action application="playback" data="tone_stream://%(500,0,${cond(${curl_response_code} == 200 ? 880 : 220)})"/>
    <action application="hangup"/>
  </condition>
</extension>
