/* The threads that run the tasks which the watcher has found due. */
#ifndef DFS_VOLUME_REPAIR_WORKER_H
#define DFS_VOLUME_REPAIR_WORKER_H

/* For thread_start(), with the `struct repairer`; it returns when that stops. */
void *repair_worker_main(void *arg);

#endif
