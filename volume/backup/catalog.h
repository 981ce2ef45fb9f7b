/* What a backup learns from the leader: the cluster id, the volumes and their locations.  Main thread; all calls block. */
#ifndef DFS_VOLUME_BACKUP_CATALOG_H
#define DFS_VOLUME_BACKUP_CATALOG_H

#include "net/client/master_survey.h"
#include "net/client/sync_client.h"
#include "volume/backup/backup_dir.h"

#define CATALOG_REPLICAS_MAX MASTER_PLACES_MAX
#define CATALOG_NAMES_BYTES  400u

struct catalog {
    const char *masters;
    struct sync_client *client; /* of the leader alone */
    struct grpc_caller *caller;
    struct found_master leader;
    char why[SYNC_ERROR_MAX]; /* of the last failure */

    struct backup_info ids;        /* cluster id, id high-water mark (not from SeaweedFS), highest volume id and settings */
    struct backup_volume *volumes; /* id, collection and length of the .dat; by id */
    size_t count;
    uint64_t servers;
    struct catalog_server {
        struct addr addr; /* a name is not looked up yet */
        bool is_near;     /* see net/site.h */
    } * listed_servers;
    size_t server_count, server_cap;
    uint32_t *unlisted; /* the ids that the Raft log has and the list lacks, in ascending order */
    size_t unlisted_count, unlisted_cap;
    json_t *emptied;      /* the response of /vol/emptied, or NULL */
    uint64_t unavailable; /* volumes without an up-to-date replica online */
    bool starting;        /* the list may lack volumes that are not reported yet */
    bool has_loss;        /* `dfs status` reports volumes that the list may lack */
    bool lacks_volumes;   /* the same, unless all that is lost is the register of a partition */
    bool has_other_loss;  /* a part of has_loss is not about volumes that the Raft log lists, so journals may be missing too */
    char offline_collections[CATALOG_NAMES_BYTES]; /* of the unavailable volumes, quoted and separated by commas; as many as fit */
    bool has_shards, has_sets, has_journals, has_policies, rechecked;
};

/* Call this before treating a volume as deleted.  It refreshes has_loss once, after a wait: a new server reports its volumes
 * before the master has its findings. */
void catalog_recheck_loss(struct catalog *catalog);
/* `masters` is borrowed.  Call catalog_close() in any case. */
int catalog_open(struct catalog *catalog, const char *masters);
void catalog_close(struct catalog *catalog);
/* Names the collections that have unavailable volumes, as an error. */
void catalog_report_collections(const struct catalog *catalog, struct console *c);
/* The listed volume with that id, or NULL. */
const struct backup_volume *catalog_find(const struct catalog *catalog, uint32_t volume_id);
/* Whether the volume is among the unlisted ones. */
bool catalog_is_unavailable(const struct catalog *catalog, uint32_t volume_id);
/* Looks up the servers that have an up-to-date replica now.  DFS_EUNAVAILABLE: all are offline; DFS_ENOTFOUND: no such volume. */
int catalog_locate(struct catalog *catalog, uint32_t volume_id, struct addr out[CATALOG_REPLICAS_MAX], size_t *count);
/* Sets *out to whether the masters have recorded that the volume had no live file when it left the cluster.  The first
 * call fetches all such records; masters that keep none have none.  The errors are those of the call. */
int catalog_was_emptied(struct catalog *catalog, uint32_t volume_id, bool *out);

#endif
