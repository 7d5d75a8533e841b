"""What scripts share: a phone, a cluster of processes on this machine, and checks that wait. Needs `scripts` in the module path.

    cluster = Cluster(folder, ["vedette.test"])
    try:
        await cluster.start(binary, *cluster.processes)
        alice = await Phone("alice", "vedette.test").connect("udp", cluster.sip)
        bob = await Phone("bob", "vedette.test").connect("tcp", cluster.sip)
        watch = await bob.subscribe("alice")
        await alice.publish("At lunch")
        await watch.until(says("At lunch"), TIMEOUT)
    finally:
        cluster.kill(*cluster.running)
"""
