//! The small tests that involve several crates, in one program. Message ladders, the rules of SIP and the simulation have folders of
//! their own; the program `survive` is in `src/bin`.

mod exports;
mod imports;
mod layers;
mod manual;
mod mutations;
mod suites;
mod thread_placement;
