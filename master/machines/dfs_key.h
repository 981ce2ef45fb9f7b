/* The file dfs.key, which holds all secrets of one machine, and this process's copy of it.  DESIGN.md has the format.  Any thread,
 * unless noted otherwise.  Whoever has one of these structs wipes it with sodium_memzero(). */
#ifndef DFS_MASTER_MACHINES_DFS_KEY_H
#define DFS_MASTER_MACHINES_DFS_KEY_H

#include "master/raft/fsm_machines.h"
#include "net/keyring.h"

#define DFS_KEY_NAME             "dfs.key"
#define OTHER_SECRETS_MAX        4096u
#define MACHINE_MASTERS_TEXT_MAX ((size_t)MACHINE_MASTERS_MAX * ADDR_TEXT_MAX)
/* The encoding of a struct dfs_key, or of a struct shared_secrets with all tokens, is shorter. */
#define DFS_KEY_BYTES_MAX        16384u

/* The steps of a rotation.  Processes that are one step apart accept each other.  These numbers are stored. */
enum key_phase : uint8_t {
    KEY_SINGLE,
    KEY_ADOPTED,  /* the only key is a configured one, and a rotation follows once all daemons are listed */
    KEY_STAGED,   /* the second key is the next one */
    KEY_SWITCHED, /* it is the previous one */
};

struct known_master {
    char address[ADDR_TEXT_MAX]; /* "host:port" or "host:port.grpcPort" */
    uint8_t public_key[MACHINE_KEY_BYTES];
};

/* What the masters give to every machine. */
struct shared_secrets {
    uint64_t generation; /* rises with each change of this struct; 0 without a key */
    enum key_phase phase;
    bool is_optional;              /* keyring_set_optional() */
    struct keyring keys;           /* callers use the first; there are none until the machine has joined */
    char adopted[KEYRING_ID_TEXT]; /* the configured key that these keys have replaced, or "" */
    uint32_t master_count;
    struct known_master masters[MACHINE_MASTERS_MAX];
    uint32_t other_bytes;
    uint8_t other[OTHER_SECRETS_MAX]; /* the CA: net/tls/cluster_ca.h */
};

struct dfs_key {
    uint8_t secret_key[MACHINE_KEY_BYTES], public_key[MACHINE_KEY_BYTES]; /* X25519; only the first is stored */
    uint8_t role;                                                         /* enum machine_role */
    uint32_t token_id;                                                    /* of the token by which it has joined, or 0 */
    uint64_t removed_s;                                                   /* when the cluster has removed it, or 0 */
    struct shared_secrets shared;
};

/* Encodes or decodes.  A reader fails with DFS_ECORRUPT on an inconsistent value. */
void shared_secrets_code(struct codec *c, struct shared_secrets *s);
/* NULL if that is not the public key of a master. */
const struct known_master *shared_secrets_master(const struct shared_secrets *s, const uint8_t public_key[MACHINE_KEY_BYTES]);
/* Writes the addresses of the masters, with commas between.  Returns out. */
const char *shared_secrets_list_masters(const struct shared_secrets *s, char out[MACHINE_MASTERS_TEXT_MAX]);
/* A writer whose buffer never moves, so that secret_writer_release() can wipe every copy of what it has held. */
struct codec secret_writer(void);
void secret_writer_release(struct codec *c);

/* Sets a new key pair, and nothing else. */
void dfs_key_init(struct dfs_key *k, enum machine_role role);
/* Gives it a new cluster key, which replaces any others, and a CA if it has none.  A leader with this file lists its masters as
 * the only machines. */
void dfs_key_generate(struct dfs_key *k);
/* `out` is a new secret_writer(). */
void dfs_key_encode(const struct dfs_key *k, struct codec *out);
/* Accepts any bytes.  DFS_ECORRUPT, DFS_EVERSION. */
int dfs_key_decode(struct bytes in, struct dfs_key *out);
/* These two block.  Errors of dfs_key_decode() and net/sys/disk.h; DFS_ENOTFOUND if there is no file. */
int dfs_key_read(const char *path, struct dfs_key *out);
/* Atomic and flushed.  The file keeps its owner, and its group's right to read.  A new one has mode 0600, and if root writes it,
 * the owner of its directory. */
int dfs_key_write(const char *path, const struct dfs_key *k);

/* ---- the file of this process ---- */

/* Takes a copy, and if it has keys, gives them to net/keyring.h, and its CA to net/tls/cluster_ca.h.  DFS_ENOMEM. */
int dfs_key_use(const struct dfs_key *k);
/* Returns false, and zeroes *out, if the process uses none. */
bool dfs_key_current(struct dfs_key *out);
/* Names the file of this process, which need not exist yet.  The path is copied.  Main thread, before other threads use it. */
void dfs_key_set_path(const char *path);
/* That path, or "". */
const char *dfs_key_path(void);

#endif
