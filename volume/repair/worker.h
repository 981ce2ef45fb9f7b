/* The worker threads, which run the tasks that the watcher has scheduled. */
#ifndef DFS_VOLUME_REPAIR_WORKER_H
#define DFS_VOLUME_REPAIR_WORKER_H

/* The function for thread_start(). Its argument is the `struct repairer`, and it returns when that stops. */
void *repair_worker_main(void *arg);

#endif
