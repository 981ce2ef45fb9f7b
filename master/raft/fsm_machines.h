/* The machines that have the cluster's generated key, and the secrets that they share, as the Raft log holds them.  The secrets are
 * opaque here (master/machines/vault.h).  Pure; one thread at a time for each table. */
#ifndef DFS_MASTER_RAFT_FSM_MACHINES_H
#define DFS_MASTER_RAFT_FSM_MACHINES_H

#include "master/raft/codec.h"
#include "net/addr.h"

#define MACHINE_KEY_BYTES   32u
#define MACHINE_MASTERS_MAX 16u
#define FSM_MACHINES_MAX    65536u /* including the removed ones */

/* These numbers are stored. */
enum machine_role {
    MACHINE_NODE, /* only of a token: a master while there are fewer than three, and otherwise storage */
    MACHINE_MASTER,
    MACHINE_STORAGE,
    MACHINE_ADMIN,
    MACHINE_BACKUP,
    MACHINE_ROLES,
};

struct fsm_machine {
    uint8_t public_key[MACHINE_KEY_BYTES];
    char name[ADDR_TEXT_MAX]; /* a host, or "host:port" of a daemon */
    uint8_t role;             /* enum machine_role */
    uint32_t token_id;        /* 0: it had the key before it was listed */
    uint64_t joined_s;        /* 0 for a founder */
    uint64_t removed_s;       /* or 0.  The record stays, so that the machine can be told. */
};

/* Zeroed, there is no list. */
struct fsm_machines {
    uint64_t revision; /* counts the changes */
    uint8_t *vault;
    size_t vault_bytes;
    struct fsm_machine *all; /* by ascending public key */
    uint32_t count, cap;
};

/* The bytes are borrowed. */
struct machines_change {
    uint64_t revision; /* it applies only if that is the next one, */
    bool replaces_all; /* or if this is set */
    struct bytes vault;
    struct bytes records; /* consecutive machines, each of which is added or replaced */
};

/* "node", "master" and so on.  Static. */
const char *machine_role_name(enum machine_role role);
/* The short name of a public key, for operators; shown as eight hexadecimal digits. */
uint32_t machine_id(const uint8_t public_key[MACHINE_KEY_BYTES]);

/* These encode or decode.  A reader fails with DFS_ECORRUPT on an invalid value. */
void fsm_machine_code(struct codec *c, struct fsm_machine *m);
void machines_change_code(struct codec *c, struct machines_change *change);

/* NULL if there is none; valid until the table changes. */
const struct fsm_machine *fsm_machines_find(const struct fsm_machines *t, const uint8_t public_key[MACHINE_KEY_BYTES]);
/* A full table takes no further machine.  DFS_ENOMEM. */
int fsm_machines_apply(struct fsm_machines *t, const struct machines_change *change);
/* The change that rebuilds the table.  It borrows from the table, and from `records`, to which it appends. */
struct machines_change fsm_machines_as_change(const struct fsm_machines *t, struct codec *records);
/* It is zeroed again. */
void fsm_machines_release(struct fsm_machines *t);

#endif
