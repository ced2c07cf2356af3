mod harness;
mod requests;
mod router;
mod simulation;
mod wire;
