<?xml version="1.0"?>
<!-- A switch with two tenants. freeswitch.py writes the included files. -->
<document type="freeswitch/xml">
  <X-PRE-PROCESS cmd="set" data="local_ip_v4=192.0.2.20"/>
  <X-PRE-PROCESS cmd="set" data="sound_prefix=$${sounds_dir}"/>
  <section name="configuration">
    <configuration name="modules.conf">
      <modules>
        <load module="mod_console"/><load module="mod_commands"/><load module="mod_dptools"/><load module="mod_dialplan_xml"/>
        <load module="mod_sndfile"/><load module="mod_tone_stream"/><load module="mod_curl"/><load module="mod_voicemail"/>
        <load module="mod_valet_parking"/><load module="mod_hash"/><load module="mod_event_socket"/><load module="mod_sofia"/>
      </modules>
    </configuration>
    <configuration name="console.conf">
      <mappings><map name="all" value="console,info,notice,warning,err,crit,alert"/></mappings>
      <settings><param name="loglevel" value="info"/></settings>
    </configuration>
    <configuration name="acl.conf">
      <network-lists>
        <list name="providers" default="deny"/>
        <X-PRE-PROCESS cmd="include" data="acl.xml"/>
      </network-lists>
    </configuration>
    <configuration name="event_socket.conf">
      <settings>
        <X-PRE-PROCESS cmd="include" data="socket.xml"/>
      </settings>
    </configuration>
    <configuration name="voicemail.conf">
      <profiles><profile name="default"><param name="file-extension" value="wav"/></profile></profiles>
    </configuration>
    <configuration name="sofia.conf">
      <profiles>
        <profile name="internal">
          <domains><domain name="all" alias="false" parse="false"/></domains>
          <settings>
            <X-PRE-PROCESS cmd="include" data="profile.xml"/>
            <X-PRE-PROCESS cmd="include" data="tls.xml"/>
            <param name="sip-ip" value="192.0.2.20"/>
            <param name="sip-port" value="5060"/>
            <param name="rtp-ip" value="192.0.2.20"/>
            <param name="rtp-timer-name" value="soft"/>
            <param name="context" value="public"/>
            <param name="dialplan" value="XML"/>
            <param name="codec-prefs" value="PCMU"/>
            <param name="liberal-dtmf" value="true"/>
            <param name="hold-music" value="silence_stream://-1"/>
            <param name="apply-nat-acl" value="nat.auto"/>
            <param name="apply-inbound-acl" value="providers"/>
            <param name="local-network-acl" value="localnet.auto"/>
            <param name="auth-subscriptions" value="true"/>
            <param name="inbound-reg-force-matching-username" value="true"/>
            <param name="nonce-ttl" value="60"/>
            <param name="presence-hosts" value="192.0.2.20"/>
            <param name="presence-probe-on-register" value="true"/>
            <param name="manage-shared-appearance" value="true"/>
            <param name="user-agent-string" value="FreeSWITCH"/>
            <param name="enable-timer" value="false"/>
            <param name="NDLB-force-rport" value="safe"/>
          </settings>
        </profile>
      </profiles>
    </configuration>
  </section>
  <section name="dialplan">
    <context name="acme.example">
      <X-PRE-PROCESS cmd="include" data="menu.xml"/>
      <X-PRE-PROCESS cmd="include" data="decision.xml"/>
      <X-PRE-PROCESS cmd="include" data="freeswitch-tenant.xml"/>
    </context>
    <context name="globex.example">
      <X-PRE-PROCESS cmd="include" data="freeswitch-tenant.xml"/>
    </context>
  </section>
  <section name="directory">
    <X-PRE-PROCESS cmd="include" data="directory.xml"/>
  </section>
</document>
