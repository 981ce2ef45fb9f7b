/* Findings about the shard files of this server.  The masters report what is missing from a shard set. */
#ifndef DFS_VOLUME_HEALTH_SHARD_FINDINGS_H
#define DFS_VOLUME_HEALTH_SHARD_FINDINGS_H

struct findings;
struct health_sources;

/* Control loop. */
void shards_check(const struct health_sources *s, struct findings *out);

#endif
