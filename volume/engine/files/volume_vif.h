/* The volume info file B.vif: JSON beside a volume, shared with SeaweedFS.
 *
 * It says how wide the offsets of the .idx are, whether an operator marked the volume read-only, and may name another replica
 * placement than the superblock.  64-bit numbers are texts in it.  A missing or empty file is as good as one of defaults; keys
 * that we do not know are ignored when reading and kept when writing.  Its trailer (json_trailer.h) protects it, and has a copy of
 * the superblock.  Loader and maintenance threads. */
#ifndef DFS_VOLUME_ENGINE_FILES_VOLUME_VIF_H
#define DFS_VOLUME_ENGINE_FILES_VOLUME_VIF_H

#include <stdint.h>

#include "needle/bytes.h"
#include "needle/replica_placement.h"
#include "needle/superblock.h"
#include "volume/engine/files/json_trailer.h"

/* A file over this is not one of ours. */
#define VOLUME_VIF_BYTES_MAX (1u << 20)

/* The payload of the trailer: the fields of a superblock that neither the records nor the checkpoint repeat, as they are encoded
 * there.  A coded volume counts as having no extra block, because that has a checksum of its own. */
struct superblock_copy {
    uint8_t placement, ttl[2], extra_bytes[2];
};

struct volume_vif {
    bool present;             /* the file was there and not empty */
    uint8_t version;          /* of the superblock; 0 = not said */
    char replication[8];      /* "" = as the superblock says */
    unsigned offset_width;    /* 4 or 5; 0 = not said */
    uint64_t dat_file_bytes;  /* erasure-coded volumes only */
    uint64_t expire_at_s;     /* 0 = never */
    bool read_only;
    bool read_only_can_delete;
    bool remote;              /* the data lie with a cloud provider */
    bool erasure_coded;
    struct volume_vif_shards { /* its ecShardConfig, which is never written; 0 = not said */
        uint64_t data, parity, encoded_ns, block_bytes;
    } shards;
    enum json_integrity integrity;
    struct superblock_copy superblock; /* only if it is verified */
};

/* Whether the file had a matching checksum, or is to get one when it is written. */
static inline bool volume_vif_is_verified(const struct volume_vif *vif)
{
    return vif->integrity >= JSON_CORRECTED;
}

/* Makes it the verified description of a volume with that superblock. */
void volume_vif_protect(struct volume_vif *vif, const struct superblock *sb);
/* No file: nothing is said. */
void volume_vif_init(struct volume_vif *vif);
/* DFS_ECORRUPT when the text is no JSON object or a known key has a value of another type; DFS_ENOMEM. */
int volume_vif_parse(struct bytes text, struct volume_vif *out);
/* Missing or empty: 0 with present unset.  Else as above, or the file's error. */
int volume_vif_read(const char *path, struct volume_vif *out);
/* The replication that holds: the one that it names, else the superblock's. */
struct replica_placement volume_vif_placement(const struct volume_vif *vif, struct replica_placement of_superblock);
/* Replaces the file, whole or not at all, synced.  Keys in an existing file that are not ours stay. */
[[nodiscard]] int volume_vif_write(const char *path, const struct volume_vif *vif);

#endif
