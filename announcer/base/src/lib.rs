//! What the pure packages of the announcer share: the model, and the wire formats of several features.

pub mod model;
pub mod wire;
