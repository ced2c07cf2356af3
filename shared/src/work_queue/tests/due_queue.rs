use crate::work_queue::*;
use std::time::Duration;

#[test]
fn items_come_in_due_order_and_never_early() {
    let now = Instant::now();
    let later = now + Duration::from_secs(1);
    let mut queue = DueQueue::new();
    queue.insert(later, "third");
    queue.insert(now, "first");
    let removed = queue.insert(now, "never");
    queue.insert(now, "second");
    assert_eq!(queue.remove(removed), Some("never"));
    assert_eq!((queue.remove(removed), queue.len()), (None, 3));
    assert_eq!(
        [queue.pop_due(now), queue.pop_due(now), queue.pop_due(now)],
        [Some("first"), Some("second"), None]
    );
    assert_eq!(queue.next_due(), Some(later));
    assert_eq!(queue.pop_due(later), Some("third"));
    assert_eq!(queue.next_due(), None);
}
