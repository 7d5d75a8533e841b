<?xml version="1.0"?>
<dialog-info xmlns="urn:ietf:params:xml:ns:dialog-info" version="1" state="full" entity="sip:alice@lab.test">
<dialog id="call" call-id="two" local-tag="c" remote-tag="d" direction="recipient"><state>early</state><local><identity>sip:alice@lab.test</identity><target uri="sip:alice@lab.test"/></local><remote><target uri="sip:alice@lab.test"/></remote></dialog>
</dialog-info>
