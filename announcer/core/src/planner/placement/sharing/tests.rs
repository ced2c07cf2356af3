use super::*;

#[test]
fn lowest_element_represents_set_in_any_union_order() {
    let pairs = [(1, 2), (3, 4), (9, 8), (4, 2), (8, 7)];
    for offset in 0..pairs.len() {
        let mut sets = UnionFind::new();
        let order = pairs.iter().cycle().skip(offset).take(pairs.len());
        order.for_each(|(one, other)| sets.union(one, other));
        let roots: Vec<_> =
            [1, 2, 3, 4, 5, 7, 8, 9].iter().map(|element| sets.find(element)).collect();
        assert_eq!(roots, [1, 1, 1, 1, 5, 7, 7, 7]);
    }
}

#[test]
fn long_chain_is_one_set() {
    let mut sets = UnionFind::new();
    (0..100_000).rev().for_each(|element| sets.union(&element, &(element + 1)));
    assert!((0..=100_000).rev().all(|element| sets.find(&element) == 0));
}
