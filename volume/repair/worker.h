/* The threads that run the tasks which the watcher has found due. */
#ifndef DFS_VOLUME_REPAIR_WORKER_H
#define DFS_VOLUME_REPAIR_WORKER_H

/* For thread_start(), with the `struct mend`; it returns when that stops. */
void *mend_worker_main(void *arg);

#endif
