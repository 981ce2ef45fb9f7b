/* Seals or unseals a volume by marking each of its online replicas.  Runs on the leader's loop. */
#ifndef DFS_MASTER_ADMIN_VOLUME_MARK_H
#define DFS_MASTER_ADMIN_VOLUME_MARK_H

struct job_waiter;
struct jobs;
struct topo_volume;

/* A sealed replica accepts deletes but no writes, also after a restart.  Unsealing clears any read-only mark.  If this returns 0,
 * w->fn is called later, with an error if some replica was not marked.  DFS_ENOMEM; DFS_ESTALE: this master does not lead. */
int volume_mark_start(struct jobs *jobs, const struct topo_volume *v, bool seal, struct job_waiter *w);

#endif
