mod difference;
mod link;
