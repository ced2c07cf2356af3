mod deduplicator;
mod events;
