mod due_queue;
mod patch_queue;
mod retry_queue;
