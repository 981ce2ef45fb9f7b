/* The data directories of a volume server, as its last heartbeat described them.  They are kept while the server is down.
 * SeaweedFS sends no such reports.  Runs on the master's loop. */
#ifndef DFS_MASTER_TOPOLOGY_DISK_REPORT_H
#define DFS_MASTER_TOPOLOGY_DISK_REPORT_H

#include <stddef.h>
#include <stdint.h>

#include "master/topology/data_node.h"
#include "net/sys/disk_latency.h"

/* A longer path is truncated as by label_text(). */
#define DISK_REPORT_PATH_MAX 1023u

struct MasterPb__DiskReport;

/* The values are those of DiskReport.state in net/pb/master.proto. */
enum disk_report_state {
    DISK_REPORT_OK,
    DISK_REPORT_LOADING,   /* its volumes are being opened */
    DISK_REPORT_FULL,      /* it is below -minFreeSpace */
    DISK_REPORT_READ_ONLY,
    DISK_REPORT_STALLED,
    DISK_REPORT_FAILED,
    DISK_REPORT_MISSING,
    DISK_REPORT_UNKNOWN, /* a state that a newer release has added */
};

struct disk_report {
    uint32_t number;                     /* the disk_id of its replicas */
    uint32_t device;                     /* the number of the server's first directory on the same device or pool */
    uint32_t space;                      /* that of the first with the same free space, which quotas can divide */
    char uuid[DATA_NODE_UUID_BYTES + 1]; /* "" if the directory has none */
    const char *path;                    /* absolute, as label_text() writes it */
    const char *path_as_given;           /* in the server's -dir, likewise written; it may be relative or contain links */
    uint8_t disk_type;                   /* a number of topology.disk_types */
    enum disk_report_state state;
    uint32_t volumes, max_volumes, free_slots;
    uint32_t renewed_slots, assured_slots; /* these three are 0 unless its slots follow its room: data_node_trial_slots() */
    uint64_t slot_renewal_bytes;
    uint64_t total_bytes, free_bytes; /* of its file system */
    uint64_t capacity_bytes;          /* what dfs stores in its space, plus free_bytes */
    uint64_t trash_bytes;             /* used by the trash, which is emptied when space is needed */
    uint64_t garbage_bytes;           /* that vacuum frees when space is needed */
    uint64_t quarantine_bytes;        /* used by quarantined replicas */
    uint64_t redundant_bytes;         /* the part of those that is freed when space is needed */
    uint64_t reserve_bytes;           /* that new data must leave free */
    bool draining;                    /* the server has learned of its drain */
    bool holds_master;                /* the master in its server's process has its directory on the same device */
    struct disk_latencies latencies;
    uint32_t unserved;                /* while draining: volumes that are unmounted, erasure-coded or on a remote tier */
};

/* Replaces n->disks with copies of the first DATA_NODE_UUIDS_MAX reports.  If out of memory, the server has none. */
void data_node_set_disks(struct data_node *n, struct disk_types *types, struct MasterPb__DiskReport *const *reports, size_t count);
/* SeaweedFS reports only sums.  This describes all their disks of that type as one. */
struct disk_report disk_report_of_sums(const struct data_node *n, uint8_t disk_type);
/* Find a directory, or return NULL.  The result is valid until the server's next heartbeat. */
const struct disk_report *data_node_disk(const struct data_node *n, uint32_t number);
const struct disk_report *data_node_disk_by_uuid(const struct data_node *n, const char *uuid);
/* The bytes of the directory's file system that new data can use: space_available(), or none if it is draining or has failed. */
uint64_t data_node_available_on(const struct data_node *n, const struct disk_report *d);

struct node_space {
    uint64_t total_bytes, free_bytes, available_bytes;
};

/* The sums over the server's file systems.  For a server that sends no reports, all free space counts as available. */
struct node_space data_node_space(const struct data_node *n);
/* Whether the directories with these numbers are known to share a device, or their free space. */
bool data_node_same_device(const struct data_node *n, uint32_t a, uint32_t b);
bool data_node_same_space(const struct data_node *n, uint32_t a, uint32_t b);

/* How many more volumes the directory can hold, if they take so many bytes in all.  That may exceed its free slots, because with
 * -max 0 a slot stands for the room of a whole volume. */
uint64_t disk_report_trial_slots(const struct disk_report *d, uint64_t taken_bytes);
/* The same for the server's directories of that type, which may be DISK_TYPE_ANY; 0 if it takes no data. */
uint64_t data_node_trial_slots(const struct data_node *n, uint8_t disk_type, uint64_t taken_bytes);

#endif
