/* The cluster's machines and secrets on a master.  Every master opens the vault of its log.  The leader also lists machines,
 * follows their processes, and takes the steps of a rotation.  DESIGN.md has the rules.  Belongs to the master's loop. */
#ifndef DFS_MASTER_MACHINES_MACHINES_H
#define DFS_MASTER_MACHINES_MACHINES_H

#include "master/base/master_node.h"
#include "master/machines/grant.h"
#include "master/machines/vault.h"
#include "master/raft/raft_cluster.h"
#include "net/text/reporter.h"

/* A process reports so often, and less often while it has no dfs.key. */
#define REPORT_PERIOD_MS          2000u
#define REPORT_UNLISTED_PERIOD_MS 10000u
#define REPORT_TROUBLE_MAX        256u

/* A process that has reported lately. */
struct machine_process {
    uint32_t id; /* random */
    bool has_key_pair;
    uint8_t public_key[MACHINE_KEY_BYTES];
    uint64_t generation;              /* that it uses, and for a daemon has flushed */
    char name[ADDR_TEXT_MAX];         /* of its volume server if it runs one */
    char master[ADDR_TEXT_MAX];       /* that it runs, or "" */
    char trouble[REPORT_TROUBLE_MAX]; /* why it cannot take a later generation, or "" */
    uint64_t reported_ms;
};

struct machines {
    struct loop *loop;
    const struct master_node *self;
    struct topology *topology;
    struct raft_cluster *raft;

    struct vault *next;                /* between machines_begin() and machines_commit() */
    struct machine_process *processes; /* on the leader; by ascending id */
    uint32_t process_count, process_cap;
    uint32_t server_turn, process_turn;     /* of machines_upkeep() */
    uint8_t predecessor[MACHINE_KEY_BYTES]; /* the last offline machine at whose address a later one was found */

    /* private */
    struct machines_secrets *secrets;
    uint64_t leader_epoch, leads_since_ms;
    uint64_t generation, generation_since_ms; /* the vault's, as last seen */
    uint8_t opened_digest[16];                /* of the log's vault and the own keys, when it was last opened */
    bool is_open;
    struct codec records, sealed; /* of the change */
    bool is_changing, replaces_all;
    raft_done_fn *done;
    void *done_arg;
};

/* The owner sets the first group of fields, and zeroes the rest.  DFS_ENOMEM. */
int machines_init(struct machines *m);
/* After raft_cluster_stop().  Accepts a zeroed struct. */
void machines_release(struct machines *m);
/* Call it a few times a second. */
void machines_sweep(struct machines *m);

/* The committed list, which is empty unless the cluster has generated its key. */
const struct fsm_machines *machines_list(const struct machines *m);
/* The committed vault, or NULL if there is none or this master cannot open it.  Valid in this step of the loop. */
const struct vault *machines_vault(struct machines *m);
/* Whether a single master must accept others. */
bool machines_expect_masters(struct machines *m);
/* Whether a rotation has been ordered and has not ended.  No machine is listed meanwhile. */
bool vault_is_rotating(const struct vault *v);

/* Appends a grant_box() for a machine that has that generation.  DFS_EAGAIN: this master knows no later one.  DFS_ENOTFOUND: it
 * does not know that machine. */
int machines_grant(struct machines *m, const uint8_t public_key[MACHINE_KEY_BYTES], uint64_t generation,
                   const uint8_t challenge[GRANT_CHALLENGE_BYTES], struct codec *out);

/* ---- addresses: they alone link Raft members, data directories and machines ---- */

/* Each is a host, or "host:port". */
bool is_same_host(const char *a, const char *b);
/* Whether the record has that "host:port" as its name, or only its IP address, as it does after `dfs join`. */
bool machine_is_named(const struct fsm_machine *record, const char *address);
/* The machine of the volume server or master at "host:port", or NULL.  It is the one that reports that address, else the one that
 * the vault or its name gives that address, else the only one on that host that does not run.  It is a removed one only if no
 * other has the name, or is on the host.  Takes time in proportion to the cluster. */
const struct fsm_machine *machine_at(const struct machines *m, const char *address);
/* Whether the machine of the volume server at that address, or all its directories, were removed. */
bool server_is_removed(const struct machines *m, const char *server);

/* ---- on the leader ---- */
#define UNKNOWN_PROCESSES_TEXT "the leader does not know yet which machines are running: try again"

/* Begins a change: m->next becomes a copy of the vault.  Unless machines_commit() follows in this step of the loop, nothing
 * happens. DFS_EBUSY: try again soon.  DFS_ENOTFOUND: the cluster has no generated key. */
int machines_begin(struct machines *m, char why[RAFT_TEXT_MAX]);
/* The same for a cluster with a configured key, which the vault then adopts.  DFS_EDENIED: it cannot. */
int machines_begin_adoption(struct machines *m, char why[RAFT_TEXT_MAX]);
/* Adds or replaces a record.  A removed machine also leaves the masters of the vault. */
void machines_put(struct machines *m, const struct fsm_machine *record);
/* Puts the record as removed.  A rotation must follow. */
void machines_remove(struct machines *m, const struct fsm_machine *record);
/* Ends all tokens, and stages a new key, at once or after the rotation in progress. */
void machines_start_rotation(struct machines *m);
/* Proposes the change as one entry.  Errors and `done` as with raft_cluster_propose(). */
int machines_commit(struct machines *m, raft_done_fn *done, void *arg);

/* Whether the cluster has no key, and is to get an optional one once all its daemons have reported. */
bool machines_lack_key(const struct machines *m);
/* Notes the report of a process that the gate has admitted.  DFS_ENOMEM. */
int machines_take_report(struct machines *m, const struct machine_process *report);
/* Whether the leader has heard the reports of all running processes. */
bool machines_knows_processes(const struct machines *m);
/* The first running process of that machine, or NULL. */
const struct machine_process *machines_process_of(const struct machines *m, const uint8_t public_key[MACHINE_KEY_BYTES]);
/* The machine of that process, or NULL if it is not listed. */
const struct fsm_machine *machines_record_of(const struct machines *m, const struct machine_process *p);
/* Returns how many processes lack the vault's generation, and names a few if `reporter` is not NULL.  There must be a vault. */
uint32_t machines_count_lagging(struct machines *m, const struct reporter *reporter);
/* For how long the vault has had its generation, as far as this leader knows. */
uint64_t machines_generation_age_ms(const struct machines *m);

#endif
