"""A softphone on pjsua2 that registers and watches one buddy. It prints each SIP message, and `buddy is online` or `buddy is offline`.

Usage: pjsua_phone.py ADDRESS PASSWORD PROXY TRANSPORT BUDDY REGISTER_SECONDS
"""

import sys
from typing import Any

import pjsua2


class Buddy(pjsua2.Buddy):  # type: ignore[misc]
    def onBuddyState(self) -> None:
        states = {pjsua2.PJSUA_BUDDY_STATUS_ONLINE: "online", pjsua2.PJSUA_BUDDY_STATUS_OFFLINE: "offline"}
        print(f"buddy is {states.get(self.getInfo().presStatus.status, 'unknown')}", flush=True)


def main(address: str, password: str, proxy: str, transport: str, buddy_address: str, register_seconds: str) -> None:
    endpoint = start_endpoint(transport)

    user, domain = address.split("@")
    settings = pjsua2.AccountConfig()
    settings.idUri = f"sip:{address}"
    settings.regConfig.registrarUri = f"sip:{domain}"
    settings.regConfig.timeoutSec = int(register_seconds)
    # By default pjsua waits five minutes after a failed registration or a closed connection.
    settings.regConfig.retryIntervalSec = 10
    settings.sipConfig.proxies.append(f"sip:{proxy};transport={transport};lr")
    settings.sipConfig.authCreds.append(pjsua2.AuthCredInfo("digest", "*", user, 0, password))
    account = pjsua2.Account()
    account.create(settings)

    watched = pjsua2.BuddyConfig()
    watched.uri = f"sip:{buddy_address}"
    watched.subscribe = True
    buddy = Buddy()
    buddy.create(account, watched)

    while True:
        endpoint.libHandleEvents(1000)


def start_endpoint(transport: str) -> Any:
    endpoint = pjsua2.Endpoint()
    endpoint.libCreate()
    settings = pjsua2.EpConfig()
    # The callbacks are Python, so they must run in the main thread.
    settings.uaConfig.threadCnt = 0
    settings.logConfig.consoleLevel = 4
    endpoint.libInit(settings)
    endpoint.transportCreate(pjsua2.PJSIP_TRANSPORT_UDP if transport == "udp" else pjsua2.PJSIP_TRANSPORT_TCP, pjsua2.TransportConfig())
    endpoint.libStart()
    endpoint.audDevManager().setNoDev()
    return endpoint


if __name__ == "__main__":
    main(*sys.argv[1:])
