//! Which writes count as contention, how they are delayed, and how long they are reported.

use super::*;

fn write(content: u32) -> WriteIntent {
    WriteIntent::new("Gateway/edge/web".to_owned(), &content)
}

fn is_reported(subject: &str) -> bool {
    portcullis_io::failures().iter().any(|failure| failure.subject == subject)
}

/// Sends each write as early as it may be sent. Returns the seconds that each had to wait.
async fn delays(contention: &Contention, writes: impl IntoIterator<Item = WriteIntent>) -> Vec<u64> {
    let mut delays = Vec::new();
    for write in writes {
        let start = Instant::now();
        contention.wait(&write).await;
        delays.push(start.elapsed().as_secs());
        contention.record(write);
    }
    delays
}

#[tokio::test(start_paused = true)]
async fn repeats_are_delayed_and_reported_until_a_minute_after_the_last() {
    let contention = Contention::new("repeats");
    assert_eq!(delays(&contention, vec![write(1); 5]).await, [0; 5]);
    assert!(!is_reported("repeats"));
    assert_eq!(delays(&contention, vec![write(1); 9]).await, [0, 1, 2, 4, 8, 16, 30, 30, 30]);
    assert_eq!(delays(&contention, vec![write(2); 3]).await, [0, 1, 2], "a change is written at once");

    // Changes that stay do not prolong the report.
    for content in 3..8 {
        sleep(Duration::from_secs(11)).await;
        assert_eq!(delays(&contention, [write(content)]).await, [0]);
        assert!(is_reported("repeats"));
    }
    sleep(2 * SWEEP_INTERVAL).await;
    assert!(!is_reported("repeats"));
    sleep(MEMORY).await;
    assert_eq!(contention.lock().writes.len(), 0);
}

#[tokio::test(start_paused = true)]
async fn changes_other_objects_and_duplicates_are_not_repeats() {
    let cases: [fn(u32) -> WriteIntent; 3] = [
        |index| write(index % 2),
        |index| WriteIntent::new(format!("Gateway/edge/{index}"), &1),
        |_| write(1).replacing(Some("7")),
    ];
    for case in cases {
        let contention = Contention::new("no repeats");
        assert_eq!(delays(&contention, (0..20).map(case)).await, [0; 20]);
        assert!(!is_reported("no repeats"));
    }
}

#[tokio::test(start_paused = true)]
async fn occasional_repeats_do_not_add_up() {
    let contention = Contention::new("occasional");
    for content in 0..20 {
        delays(&contention, [write(content), write(content)]).await;
        assert!(!is_reported("occasional"));
        sleep(MEMORY + 2 * SWEEP_INTERVAL).await;
    }
}
