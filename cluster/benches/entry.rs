//! The cost of a log entry: CPU time of three nodes, over loopback and real disks, by the number of concurrent
//! commands.
//!
//! The consumer ignores the commands, so this is the minimum for any consumer. Run it on one core (`taskset -c 0
//! cargo bench -p cluster`): otherwise the time that nodes spend waiting for each other is measured too.

use std::fs;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use bytes::Bytes;
use cluster::{
    Declared, DeclaredMember, Group, GroupEvent, GroupEvents, Keys, Levels, Node, NodeConfig, NodeLimits,
    RaftTimings, Startup,
};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::runtime::Runtime;
use tokio::sync::mpsc;

const NODES: usize = 3;
const LONG: Duration = Duration::from_secs(3);

struct Member {
    group: Group,
    _node: Node,
    _runtime: Runtime,
    _folder: TempDir,
}

fn main() {
    let (committed, mut fates) = mpsc::unbounded_channel();
    let members = start(&committed);
    // The first ones wait for a leader.
    for member in &members {
        propose(&member.group, &mut 0);
        fates.blocking_recv().expect("the nodes run");
    }
    println!("commands under way   commands per entry   CPU us per entry   CPU us per command");
    for under_way in [1, 3, 16, 64, 256] {
        let (first, cpu, start) = (last_entry(&members), cpu(), Instant::now());
        let mut commands = 0;
        for at in 0..under_way {
            propose(&members[at % NODES].group, &mut commands);
        }
        while start.elapsed() < LONG {
            let at: usize = fates.blocking_recv().expect("the nodes run");
            propose(&members[at].group, &mut commands);
        }
        for _ in 0..under_way {
            fates.blocking_recv().expect("the nodes run");
        }
        let (entries, cpu) = ((last_entry(&members) - first) as f64, (self::cpu() - cpu).as_secs_f64() * 1e6);
        let commands = commands as f64;
        println!("{under_way:18} {:20.1} {:18.0} {:20.1}", commands / entries, cpu / entries, cpu / commands);
    }
}

fn propose(group: &Group, commands: &mut u64) {
    *commands += 1;
    group.propose(*commands, command(*commands)).expect("the queue has room");
}

/// A command with the length and the variation of a PUBLISH in the log.
fn command(number: u64) -> Bytes {
    let (random, note) = (blake3::hash(&number.to_le_bytes()), "On the phone");
    let tag = random.to_hex();
    let user = number.wrapping_mul(7919) % 10_000;
    format!(
        "sip:user{user}@example.com;{tag};presence;3600;<sip:user{user}@192.0.2.{}:5060;transport=udp>;{}\
         <?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<presence xmlns=\"urn:ietf:params:xml:ns:pidf\" \
         xmlns:dm=\"urn:ietf:params:xml:ns:pidf:data-model\" xmlns:rpid=\"urn:ietf:params:xml:ns:pidf:rpid\" \
         entity=\"sip:user{user}@example.com\"><tuple id=\"t{}\"><status><basic>open</basic></status>\
         <contact>sip:user{user}@example.com</contact></tuple><dm:person id=\"p{user}\"><rpid:activities>\
         <rpid:on-the-phone/></rpid:activities><dm:note>{note} {number}</dm:note></dm:person></presence>",
        user % 250,
        &tag[..32],
        &tag[8..16]
    )
    .into()
}

fn last_entry(members: &[Member]) -> u64 {
    members.iter().map(|member| member.group.status().last_log).max().unwrap_or(0)
}

/// Returns user and system time of this process, which runs all nodes.
fn cpu() -> Duration {
    let stat = fs::read_to_string("/proc/self/stat").expect("Linux has /proc");
    let fields: Vec<i64> = stat.rsplit(')').next().unwrap_or("").split(' ').flat_map(str::parse).collect();
    // After the state: utime and stime, in hundredths of a second.
    Duration::from_millis(10 * fields[10..12].iter().sum::<i64>().unsigned_abs())
}

fn start(committed: &mpsc::UnboundedSender<usize>) -> Vec<Member> {
    let listeners =
        [(); NODES].map(|()| std::net::TcpListener::bind("127.0.0.1:0").expect("loopback has free ports"));
    let addresses = listeners.each_ref().map(|listener| listener.local_addr().expect("it is bound"));
    let begun = listeners.into_iter().enumerate().map(|(at, listener)| begin(at, listener, addresses));
    // Each waits for the others.
    let starting = begun.map(|(startup, runtime, folder)| (runtime.spawn(startup.run()), runtime, folder));
    let starting: Vec<_> = starting.collect();
    let mut members = Vec::new();
    for (at, (entering, runtime, folder)) in starting.into_iter().enumerate() {
        let (node, groups) = runtime.block_on(entering).expect("it does not panic").expect("it takes part");
        let (group, events) = groups.into_iter().next().expect("it has a group");
        runtime.spawn(follow(at, group.clone(), events, committed.clone()));
        members.push(Member { group, _node: node, _runtime: runtime, _folder: folder });
    }
    members
}

fn begin(
    at: usize,
    listener: std::net::TcpListener,
    addresses: [SocketAddr; NODES],
) -> (Startup, Runtime, TempDir) {
    let name = |at: usize| format!("manager-{}", at + 1);
    let folder = tempfile::tempdir().expect("a temporary folder can be created");
    let member =
        |at: usize| DeclaredMember { name: name(at), grpc: addresses[at].to_string(), site: String::new() };
    let config = NodeConfig {
        name: name(at),
        grpc: addresses[at].to_string(),
        keys: Keys::new([[0; 32]]),
        declared: Declared { members: (0..NODES).map(member).collect(), groups: 1 },
        sip: "127.0.0.1:9".into(),
        secrets: Vec::new(),
        data: folder.path().join("data"),
        advertise: None,
        detours: Default::default(),
        internal_tls: tls::InternalTls::plain(),
        timings: RaftTimings::default(),
        limits: NodeLimits { leaderless_wait: Duration::from_secs(60), ..NodeLimits::default() },
        levels: Levels::default(),
        spread: Default::default(),
        site: String::new(),
    };
    let runtime = Runtime::new().expect("threads can be started");
    let internal_tls = config.internal_tls.clone();
    let startup = runtime.block_on(Startup::open(config)).expect("the folder is new");
    let routes = startup.routes();
    runtime.spawn(async move {
        listener.set_nonblocking(true)?;
        let incoming = internal_tls.accept(TcpListener::from_std(listener)?, tls::Protocol::Grpc);
        let served = cluster::server().add_routes(routes).serve_with_incoming(incoming).await;
        served.map_err(std::io::Error::other)
    });
    (startup, runtime, folder)
}

/// Reports each committed command of this node.
async fn follow(at: usize, group: Group, mut events: GroupEvents, committed: mpsc::UnboundedSender<usize>) {
    while let Some(event) = events.next().await {
        match event {
            GroupEvent::Committed(entry) => {
                for _ in entry.commands.iter().filter(|command| command.origin == group.node()) {
                    // The receiver has gone at the end of the benchmark.
                    let _ = committed.send(at);
                }
            }
            GroupEvent::Capture(reply) => reply.send(Box::new(std::iter::empty())),
            GroupEvent::Failed { .. } | GroupEvent::Lost { .. } => panic!("a command did not reach the log"),
            GroupEvent::Restore { .. }
            | GroupEvent::Leadership { .. }
            | GroupEvent::Split { .. }
            | GroupEvent::Inherit { .. } => {}
        }
    }
}
