//! What is built for users, and how it is published. Needs root, buildah, Helm, mdBook and the Debian package docker-registry.

#![expect(clippy::indexing_slicing, reason = "what a JSON value lacks is null")]

mod publish;
mod release;
mod site;
