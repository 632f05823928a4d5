//! Calls that take more than one time slice.

use super::*;

const UNLIMITED: Limits = Limits { steps: u64::MAX, memory_bytes: 32 << 20, ..LIMITS };

#[test]
fn endless_work_is_interrupted_and_ends_with_its_interpreter() {
    for body in [
        "while true do end",
        "while true do pcall(function() while true do end end) end",
        "table.sort({2, 1}, function() while true do end end)",
        "while true do pcall(string.find, ('a'):rep(2000), '.-.-.-.-.-.-b') end",
        "local text = ('a'):rep(2^20) while true do text:upper() end",
    ] {
        let called = Interpreter::load(&on_request(body), UNLIMITED).unwrap();
        assert!(called.call(Phase::Request, sample(Phase::Request)).unwrap().submit());
        for interpreter in [called, Interpreter::start(&script(body), UNLIMITED).unwrap()] {
            for _ in 0..3 {
                assert_eq!((interpreter.run_slice(), interpreter.is_busy()), (Ok(()), true), "{body}");
            }
        }
    }
}

#[test]
fn an_interrupted_call_ends_before_the_next_starts_even_if_it_is_dropped() {
    let body = "order = (order or '') .. '(' for _ = 1, 2e7 do end order = order .. ')' error(order, 0)";
    let interpreter = Interpreter::load(&on_request(body), UNLIMITED).unwrap();
    let [mut dropped, mut slow, mut last] =
        [(); 3].map(|()| interpreter.call(Phase::Request, sample(Phase::Request)).unwrap());
    assert!(dropped.submit());
    interpreter.run_slice().unwrap();
    drop(dropped);
    assert!(!slow.submit());
    while !slow.submit() {
        interpreter.run_slice().unwrap();
    }
    let outcomes = [last.resume(), slow.resume()].map(|outcome| outcome.unwrap_err().to_string());
    assert_eq!(outcomes, ["()()()", "()()"]);
}
