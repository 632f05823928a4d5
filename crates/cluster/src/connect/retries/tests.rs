use std::cell::{Cell, RefCell};
use std::future::pending;

use futures::future::join_all;

use super::*;

const LATENCY: Duration = Duration::from_millis(20);

fn response(status: u16, content_type: &str, retry_after: Option<u64>) -> Result<Response<()>, BoxError> {
    let mut response = Response::builder().status(status).header(CONTENT_TYPE, content_type);
    if let Some(seconds) = retry_after {
        response = response.header(RETRY_AFTER, seconds);
    }
    Ok(response.body(())?)
}

/// A priority level that rejects what finds no seat.
struct Level {
    free_seats: Cell<usize>,
    rejections: Cell<usize>,
}

impl Level {
    fn new(seats: usize) -> Level {
        Level { free_seats: Cell::new(seats), rejections: Cell::new(0) }
    }

    async fn respond(&self) -> Result<Response<()>, BoxError> {
        if self.free_seats.get() == 0 {
            self.rejections.update(|count| count + 1);
            return response(429, "text/plain", Some(1));
        }
        self.free_seats.update(|seats| seats - 1);
        sleep(LATENCY).await;
        self.free_seats.update(|seats| seats + 1);
        response(200, "application/json", None)
    }
}

fn status(outcome: Result<Outcome<()>, BoxError>) -> Option<u16> {
    match outcome.unwrap() {
        Outcome::Response(response) => Some(response.status().as_u16()),
        Outcome::Throttled(_) => None,
    }
}

#[tokio::test(start_paused = true)]
async fn a_burst_fits_into_few_seats_with_few_rejections() {
    for (seats, max_rejections) in [(1, 10), (3, 6), (12, 2), (100, 0)] {
        let pacer = Pacer::new();
        let level = Level::new(seats);
        let requests = (0..1000).map(|_| send(&pacer, Priority::Read, || level.respond()));
        let statuses = Vec::from_iter(join_all(requests).await.into_iter().map(status));
        assert_eq!(statuses, [Some(200); 1000], "{seats} seats");
        assert!(level.rejections.get() <= max_rejections, "{seats} seats: {:?}", level.rejections);
    }
}

#[tokio::test(start_paused = true)]
async fn a_level_that_others_have_filled_rejects_one_request_a_second_however_many_wait() {
    let pacer = Pacer::new();
    let level = Level::new(0);
    let requests = (0..1000).map(|_| send(&pacer, Priority::Read, || level.respond()));
    assert!(timeout(Duration::from_millis(30_500), join_all(requests)).await.is_err());
    assert_eq!(level.rejections.get(), 31);
}

#[tokio::test(start_paused = true)]
async fn the_lease_never_waits_and_endpoints_precede_other_reads_and_writes() {
    let pacer = Pacer::new();
    let order = RefCell::new(Vec::new());
    let arrivals = [[Priority::Write; 5].as_slice(), &[Priority::Read, Priority::Endpoints, Priority::Lease]];
    let request = |priority| {
        let order = &order;
        send(&pacer, priority, move || async move {
            order.borrow_mut().push(priority);
            // The slots become free one by one.
            let position = u32::try_from(order.borrow().len()).unwrap();
            sleep(LATENCY * position).await;
            response(200, "application/json", None)
        })
    };
    join_all(arrivals.concat().into_iter().map(request)).await;
    let after_the_first_four = [Priority::Lease, Priority::Endpoints, Priority::Read, Priority::Write];
    assert_eq!(order.borrow()[4..], after_the_first_four);
}

#[tokio::test(start_paused = true)]
async fn retry_after_is_obeyed_except_for_the_lease() {
    // The priority, the response, its `Retry-After`, the number of attempts, and the status that the caller gets.
    for (priority, (code, content_type), retry_after, attempts, expected) in [
        (Priority::Read, (429, "text/plain"), Some(4), 3, None),
        (Priority::Read, (429, "text/plain"), Some(32), 1, None),
        (Priority::Read, (429, "text/plain"), None, 9, None),
        (Priority::Lease, (429, "text/plain"), Some(32), 9, None),
        (Priority::Read, (429, "application/json"), Some(1), 3, Some(429)),
        (Priority::Read, (503, "application/json"), Some(5), 1, Some(503)),
        (Priority::Read, (503, "application/json"), None, 1, Some(503)),
    ] {
        let times = RefCell::new(Vec::new());
        let attempt = || async {
            times.borrow_mut().push(Instant::now());
            response(code, content_type, retry_after)
        };
        assert_eq!(status(send(&Pacer::new(), priority, attempt).await), expected);

        let gap = if priority == Priority::Lease { 1 } else { retry_after.unwrap_or(1) };
        let gaps = Vec::from_iter(times.borrow().windows(2).map(|pair| (pair[1] - pair[0]).as_secs()));
        assert_eq!(gaps, vec![gap; attempts - 1], "{priority:?} {code} {retry_after:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_long_retry_after_pauses_further_writes_but_reads_only_for_a_second() {
    let pacer = Pacer::new();
    let start = Instant::now();
    assert_eq!(status(send(&pacer, Priority::Write, || async { response(429, "", Some(30)) }).await), None);
    for (priority, seconds) in [(Priority::Read, 1), (Priority::Write, 30)] {
        assert_eq!(status(send(&pacer, priority, || async { response(200, "", None) }).await), Some(200));
        assert_eq!(start.elapsed().as_secs(), seconds, "{priority:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn requests_that_hang_hold_up_others_for_a_second() {
    let pacer = Pacer::new();
    let start = Instant::now();
    let hanging = (0..4).map(|_| send(&pacer, Priority::Endpoints, pending::<Result<Response<()>, _>>));
    tokio::select! {
        biased;
        _ = join_all(hanging) => unreachable!(),
        _ = send(&pacer, Priority::Read, || async { response(200, "", None) }) => {}
    }
    assert_eq!(start.elapsed().as_secs(), 1);
}

#[tokio::test(start_paused = true)]
async fn at_most_250_requests_are_sent_in_a_second_after_a_burst_of_as_many() {
    let pacer = Pacer::new();
    let start = Instant::now();
    join_all((0..2750).map(|_| send(&pacer, Priority::Read, || async { response(200, "", None) }))).await;
    assert_eq!(start.elapsed().as_secs(), 10);
}
