/* Runs the encoder and the verifier for the tasks that the replica sets give to this server, each on the thread of its kind. */
#ifndef DFS_VOLUME_ENCODING_ENCODING_TASKS_H
#define DFS_VOLUME_ENCODING_ENCODING_TASKS_H

struct encoding_deps {
    struct store *store;
    struct sets *sets;
    struct fence *fence;
    struct budget *budget;
    struct shard_client *shard_client;
};

/* Registers both workers.  Call it before the loops run.  *deps is borrowed until sets_stop() has returned. */
void encoding_tasks_register(struct encoding_deps *deps);

#endif
