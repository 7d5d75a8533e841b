<include>
  <!-- The dialplan of each tenant. A context has the name of its domain. -->
  <extension name="phones">
    <condition field="destination_number" expression="^(1\d\d)$">
      <action application="export" data="domain_name=${context}"/>
      <action application="hash" data="insert/${context}/$1/${uuid}"/>
      <action application="bridge" data="user/$1@${context}"/>
    </condition>
  </extension>
  <extension name="pickup">
    <condition field="destination_number" expression="^\*\*(1\d\d)$">
      <action application="answer"/>
      <action application="intercept" data="${hash(select/${context}/$1)}"/>
    </condition>
  </extension>
  <extension name="parking">
    <condition field="destination_number" expression="^(?:park\+)?(\*59\d\d)$">
      <action application="answer"/>
      <action application="set" data="valet_hold_music=silence_stream://-1"/>
      <action application="valet_park" data="park@${context} $1"/>
    </condition>
  </extension>
  <extension name="ring-group">
    <condition field="destination_number" expression="^600$">
      <action application="bridge" data="user/102@${context},user/103@${context}"/>
    </condition>
  </extension>
</include>
