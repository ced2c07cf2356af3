//! Both programs under the real tools that apply manifests, with the files of examples/.

#![expect(clippy::indexing_slicing, reason = "a missing field of a JSON value reads as null")]

mod argo_cd;
mod dead_addresses;
mod fixture;
mod flux;
mod helm;
mod kustomize;
mod moved_requests;
mod opentofu;
mod random_edits;
mod reinstallation;
