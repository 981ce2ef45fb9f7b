/* Findings about the shard files of this server.  The masters report what is missing from a shard set. */
#ifndef DFS_VOLUME_HEALTH_SHARD_FINDINGS_H
#define DFS_VOLUME_HEALTH_SHARD_FINDINGS_H

struct dir_health;
struct findings;
struct health_sources;

/* Control loop, after volumes_check().  Also adds the shards to the stored_bytes of their directories. */
void shards_check(const struct health_sources *s, struct dir_health *dirs, struct findings *out);

#endif
