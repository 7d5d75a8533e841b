//! A key is made for every request, so an ordinary address must cost as little as its text.

use std::alloc::System;

use placement::PresentityKey;
use stats_alloc::{INSTRUMENTED_SYSTEM, StatsAlloc};

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

#[test]
fn an_ordinary_address_takes_one_allocation() {
    for uri in
        ["sip:alice@lab.test", "sips:+4930123456@lab.test:5061;transport=tls", "pres:a.b_c-d@[2001:db8::1]"]
    {
        let before = allocations();
        let key = PresentityKey::of(uri);
        let read = allocations();
        let again = key.as_ref().and_then(PresentityKey::renamed);

        assert_eq!((read - before, allocations() - read), (1, 0), "{uri}");
        assert!(key.is_some() && again.is_none(), "{uri}");
    }
}

fn allocations() -> usize {
    let stats = ALLOCATOR.stats();
    stats.allocations + stats.reallocations
}
