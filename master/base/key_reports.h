/* Compares the keys of the daemons.  Every few seconds, each process with a configured cluster key, an S3 gateway or an obstacle to
 * its next start reports that to the leader, which keeps it only in memory.  Runs on the master's loop.
 *
 * Keys differ in every rotation, so a mere difference is a note.  It is a fault only if a daemon has none of the leader's cluster
 * keys, or if an S3 gateway lacks the key that most gateways have on the first line of their -s3.keyFile. */
#ifndef DFS_MASTER_BASE_KEY_REPORTS_H
#define DFS_MASTER_BASE_KEY_REPORTS_H

#include "net/addr.h"
#include "net/auth/security_notes.h"
#include "net/cluster/id_table.h"
#include "net/health/findings.h"
#include "net/keyring.h"

#define KEY_REPORT_S3_IDS_MAX 100u

struct http_params;

enum key_fault { KEY_FAULT_NONE, KEY_FAULT_RESTART, KEY_FAULT_CLUSTER_KEY, KEY_FAULT_S3_KEY };

struct key_report {
    uint32_t hash;                      /* of the name */
    char name[ADDR_TEXT_MAX];           /* the address of its volume server, or else of its master or its gateway */
    char obstacle[SECURITY_NOTE_BYTES]; /* security_obstacle_current() */
    char cluster_ids[KEYRING_KEYS_MAX * KEYRING_ID_TEXT];
    bool is_master, has_s3, is_s3_outlier;
    uint32_t s3_count;
    uint64_t s3_ids[KEY_REPORT_S3_IDS_MAX];
    uint64_t uptime_ms; /* at heard_ms */
    uint64_t heard_ms;
    uint64_t differs_since_ms; /* 0 while its keys are the usual ones */
};

/* Zeroed, it is empty.  The owner releases the table. */
struct key_reports {
    struct id_table table;
    uint64_t began_ms; /* when a report last found the table empty */
    uint64_t pruned_ms;
};

/* Stores the report in those parameters.  `verdict` becomes the response for an S3 gateway: the index of the key with which it may
 * encrypt, "outlier", or "" if there is nothing to tell.  DFS_EINVAL, DFS_ENOMEM. */
int key_reports_take(struct key_reports *all, const struct http_params *params, uint64_t now_ms, char verdict[16]);
/* A report was rejected.  That is all that the leader hears of a daemon which has missed a rotation, so those stay listed. */
void key_reports_note_rejection(struct key_reports *all, uint64_t now_ms);
/* The current report after that one, which is NULL at first.  NULL at the end. */
const struct key_report *key_reports_next(const struct key_reports *all, const struct key_report *r, uint64_t now_ms);
/* The current report of that name, or NULL. */
const struct key_report *key_reports_find(const struct key_reports *all, const char *name, uint64_t now_ms);

/* The worst one. */
enum key_fault key_report_fault(const struct key_report *r);
/* A few words for a table, or NULL for KEY_FAULT_NONE. */
const char *key_fault_words(enum key_fault fault);
/* The finding for a report that has a fault. */
struct finding key_report_finding(const struct key_report *r);
/* Adds the findings and notes.  Call it after those of the servers have been added. */
void key_reports_check(const struct key_reports *all, uint64_t now_ms, struct findings *out);

#endif
