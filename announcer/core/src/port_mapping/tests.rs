mod bench;
mod conversations;
mod router;
mod simulation;
mod wire;
