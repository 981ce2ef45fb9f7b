/* The options of the administration commands in cli/admin and cli/undo. */
#ifndef DFS_CONF_TOOL_OPTIONS_H
#define DFS_CONF_TOOL_OPTIONS_H

#include <stdint.h>

#include "gateway/s3/base/bucket_switch_table.h"

/* The choices of `collection ls -sort`. */
enum collection_order { ORDER_SIZE, ORDER_STORED, ORDER_FILES, ORDER_VOLUMES, ORDER_QUOTA, ORDER_NAME };

enum auto_balance { AUTO_BALANCE_KEEP, AUTO_BALANCE_ON, AUTO_BALANCE_OFF };

struct tool_options {
    const char *server;      /* masters, comma list */
    const char *unreadable_conf; /* the dfs.ini that `server` could not be taken from for lack of permission; or NULL */
    const char *dir;         /* upload: directory to walk, or "" */
    const char *into;        /* download: target directory; separate from `dir`, whose default differs */
    const char *list;        /* download, delete: a file with a list of ids, or "" */
    const char *output;      /* download: one file, "-" for standard output, or "" */
    const char *name;        /* upload: the name under which standard input is stored */
    const char *cache_control; /* upload: the header to store, or "" */
    const char *volumes, *until; /* ls */
    bool only_ids;           /* ls */
    const char *include;     /* upload -dir: pattern of names, as fnmatch(3) */
    const char *replication, *collection, *data_center, *ttl, *disk;
    uint64_t max_bytes;      /* upload: larger files are cut into chunks of this size; 0 = never */
    const char *rack, *state; /* filters of the lists, or "" */
    int sort;                /* collection ls: enum collection_order */
    int load_view;           /* top: enum load_view */
    const char *since;       /* undo, ls; -at of nbd restore */
    const char *gateway;     /* nbd migrate: -to, or "" */
    const char *gateways, *socket_path, *tls_dir; /* nbd attach; each may be "".  The first is a comma list */
    const char *key_gateways;                     /* nbd key: a comma list with ports, or "" */
    bool prints_psk;                              /* nbd key new */
    uint32_t attach_wait_ms;
    uint64_t size_bytes;     /* nbd create; 0: not given */
    bool force;              /* nbd release */
    bool with_snapshots, is_damaged, is_permanent; /* nbd rm */
    bool reconnects;                 /* nbd resize */
    const char *restore_to;          /* restore: -to, or "" */
    bool lists_backup;               /* restore: -list */
    uint32_t list_depth;             /* restore: -depth, or 0 */
    bool is_admin, may_create;       /* s3 key new */
    bool is_disabled, sets_disabled; /* s3 key set */
    const char *expires;             /* s3 key set; "" if not given */
    const char *root_user;           /* s3 import; "" if not given */
    const char *trust, *issuer, *audience, *subject, *jwks, *issuer_ca; /* s3 role; "" if not given */
    bool switches[BUCKET_SWITCHES], sets_switch[BUCKET_SWITCHES]; /* s3 bucket */
    bool is_public, sets_public, sets_quota; /* s3 bucket */
    const char *storage_class;               /* s3 bucket */
    const char *file_system;                 /* s3 bucket: -fs, or "" */
    uint64_t quota_bytes;                    /* s3 bucket; fs create, fs set */
    const char *webhook, *token_file, *ca_file, *buckets; /* s3 target new, or "" */
    bool expires_existing, assumes_no_expiry;             /* s3 import */
    uint64_t quota_files;                    /* fs create, fs set */
    uint64_t rate_bytes; /* per second */
    uint32_t iops;
    bool sets_rate, sets_iops;
    const char *snapshot_plan; /* fs set, nbd set; "" if it is not given */
    bool sets_files, enables_acls;
    uint32_t fs_format;        /* fs create, fs set; 0 if it is not given */
    const char *owner, *mode;  /* fs create, and the first for fs key new; "" if not given */
    int squash;                /* fs key new: an Fs__Squash */
    const char *mount_options; /* mount: the list of -o, or "" */
    bool is_foreground;
    bool prepares_shutdown;
    bool verifies_ids; /* s3 check, fs check */
    const char *key_file; /* mount, fs key new, nbd attach, nbd key new, undo, ls, get; "" if it is not given */
    const char *snapshot; /* ls, get; the same */
    bool lists_snapshots; /* ls */
    bool is_read_only, reaches_past; /* fs key new */
    uint64_t buffer_bytes;
    uint32_t loops; /* mount */
    const char *node_id, *state_dir, *cgroup_dir; /* csi node */
    const char *quota;       /* collection set: a size, "none", or "" if it is not given */
    const char *code;        /* collection set, ec policy: "K+M", "none", or "" if it is not given */
    const char *survive, *domain, *quiet; /* the details of that code, or "" */
    bool purge_all;
    bool accepts_all;                /* journal accept -all */
    const char *cold_disk, *cold_after;   /* collection set: a value, "none", or "" if it is not given */
    bool raises_all, keeps_policies; /* collection set */
    bool names_collection;   /* -collection is given, which may name the default collection "" */
    const char *node, *garbage_threshold; /* scrub, volume ls; vacuum */
    bool is_prefix;          /* undo, purge: of S3 keys */
    bool takes_newest;       /* restore: also of a tenant that is damaged in the newest state */
    bool use_public_url;
    bool fsync, overwrite, allow_stale;
    uint32_t timeout_ms;
    uint32_t planned_stop_ms;   /* ok-to-stop: -for, or 0 */
    uint32_t status_timeout_ms; /* from here on: status, cluster, balance, volume drain, volume accept */
    bool waits_for_balance;     /* also for the ec commands; separate from `wait`, whose default differs */
    int auto_balance;           /* enum auto_balance */
    uint32_t token_count, token_life_ms; /* token new */
    bool rotates_all, adopts_key;        /* key rotate */
    bool unpin;
    bool json, now, apply, cancel, wait, watch, dry_run;
};

/* Defaults.  The texts are static. */
void tool_options_init(struct tool_options *o);

#endif
