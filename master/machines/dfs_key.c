/* Encodes, reads and writes dfs.key, and keeps the copy that this process uses. */
#include "master/machines/dfs_key.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <pthread.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "needle/crc.h"
#include "needle/err.h"
#include "net/sys/disk.h"
#include "net/sys/rand.h"
#include "net/tls/cluster_ca.h"

#define MAGIC     "dfskey"
#define VERSION   1u
#define CRC_BYTES 4u

#define TEMPORARY_INFIX ".unfinished-"
#define WRITE_ATTEMPTS  10

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;     /* around `current` */
static pthread_mutex_t use_lock = PTHREAD_MUTEX_INITIALIZER; /* around all of dfs_key_use(); taken first */
static struct dfs_key *current;                              /* from sodium_malloc(), so no core dump has it; never freed */
static char own_path[PATH_MAX];

/* ---- bytes ---- */

void shared_secrets_code(struct codec *c, struct shared_secrets *s)
{
    codec_u64(c, &s->generation);
    codec_u8(c, &s->phase);
    codec_bool(c, &s->is_optional);
    codec_count(c, &s->keys.count, KEYRING_KEYS_MAX);
    codec_array(c, s->keys.keys, (size_t)s->keys.count * KEYRING_KEY_BYTES);
    codec_text(c, s->adopted, sizeof s->adopted);
    codec_count(c, &s->master_count, MACHINE_MASTERS_MAX);
    for (struct known_master *m = s->masters; m < s->masters + s->master_count; m++) {
        codec_text(c, m->address, sizeof m->address);
        codec_array(c, m->public_key, sizeof m->public_key);
    }
    codec_count(c, &s->other_bytes, OTHER_SECRETS_MAX);
    codec_array(c, s->other, s->other_bytes);
    codec_require(c, s->phase <= KEY_SWITCHED && (s->phase >= KEY_STAGED) == (s->keys.count == 2));
}

const struct known_master *shared_secrets_master(const struct shared_secrets *s, const uint8_t public_key[MACHINE_KEY_BYTES])
{
    for (const struct known_master *m = s->masters; m < s->masters + s->master_count; m++)
        if (memcmp(m->public_key, public_key, MACHINE_KEY_BYTES) == 0)
            return m;
    return NULL;
}

const char *shared_secrets_list_masters(const struct shared_secrets *s, char out[MACHINE_MASTERS_TEXT_MAX])
{
    size_t n = 0;

    out[0] = '\0';
    for (uint32_t i = 0; i < s->master_count; i++)
        n += (size_t)snprintf(out + n, MACHINE_MASTERS_TEXT_MAX - n, "%s%s", i > 0 ? "," : "", s->masters[i].address);
    return out;
}

struct codec secret_writer(void)
{
    uint8_t *out = malloc(DFS_KEY_BYTES_MAX);

    return (struct codec){.out = out, .cap = out != NULL ? DFS_KEY_BYTES_MAX : 0, .rc = out != NULL ? 0 : DFS_ENOMEM};
}

void secret_writer_release(struct codec *c)
{
    if (c->out != NULL)
        sodium_memzero(c->out, c->n);
    codec_release(c);
}

/* All of the file but its checksum. */
static void code_file(struct codec *c, struct dfs_key *k)
{
    char magic[] = MAGIC;
    uint16_t version = VERSION;

    codec_array(c, magic, strlen(MAGIC));
    codec_u16(c, &version);
    codec_require(c, strcmp(magic, MAGIC) == 0);
    if (c->rc == 0 && version != VERSION)
        c->rc = DFS_EVERSION;
    codec_array(c, k->secret_key, sizeof k->secret_key);
    codec_u8(c, &k->role);
    codec_u32(c, &k->token_id);
    codec_u64(c, &k->removed_s);
    shared_secrets_code(c, &k->shared);
    codec_require(c, k->role < MACHINE_ROLES && c->in.n == 0);
}

void dfs_key_encode(const struct dfs_key *k, struct codec *out)
{
    struct dfs_key copy = *k;

    code_file(out, &copy);
    codec_u32(out, &(uint32_t){crc32c(0, out->out, out->n)});
    sodium_memzero(&copy, sizeof copy);
}

int dfs_key_decode(struct bytes in, struct dfs_key *out)
{
    memset(out, 0, sizeof *out);
    if (in.n < CRC_BYTES || be32_get(in.p + in.n - CRC_BYTES) != crc32c(0, in.p, in.n - CRC_BYTES))
        return DFS_ECORRUPT;
    struct codec c = codec_reader(bytes_of(in.p, in.n - CRC_BYTES));

    code_file(&c, out);
    crypto_scalarmult_base(out->public_key, out->secret_key);
    if (c.rc != 0)
        sodium_memzero(out, sizeof *out);
    return c.rc;
}

/* ---- new keys ---- */

void dfs_key_init(struct dfs_key *k, enum machine_role role)
{
    memset(k, 0, sizeof *k);
    k->role = (uint8_t)role;
    crypto_box_keypair(k->public_key, k->secret_key);
}

void dfs_key_generate(struct dfs_key *k)
{
    k->removed_s = 0;
    k->shared.generation++;
    k->shared.phase = KEY_SINGLE;
    k->shared.keys = (struct keyring){.count = 1};
    rand_bytes(k->shared.keys.keys[0], KEYRING_KEY_BYTES);
    if (k->shared.other_bytes == 0)
        k->shared.other_bytes = cluster_ca_create(k->shared.other);
}

/* ---- files ---- */

int dfs_key_read(const char *path, struct dfs_key *out)
{
    char *data;
    size_t n;
    int rc = disk_read_file(path, DFS_KEY_BYTES_MAX, &data, &n);

    if (rc != 0) {
        memset(out, 0, sizeof *out);
        return rc == DFS_ETOOBIG ? DFS_ECORRUPT : rc;
    }
    rc = dfs_key_decode(bytes_of(data, n), out);
    sodium_memzero(data, n);
    free(data);
    return rc;
}

/* An operator may have let a group read the file.  Its owner need not be a member, and then cannot keep that. */
static int inherit_access(const char *temporary, const char *path, const char *dir)
{
    struct stat st;
    int fd = -1;
    bool exists = disk_stat(path, &st) == 0;

    if (!exists && (geteuid() != 0 || disk_stat(dir, &st) != 0))
        return 0;
    int rc = disk_open(temporary, O_RDONLY | O_NOFOLLOW, &fd);

    if (rc == 0 && fchown(fd, st.st_uid, (gid_t)-1) != 0)
        rc = dfs_err_from_errno(errno);
    if (rc == 0 && fchown(fd, (uid_t)-1, st.st_gid) == 0 && exists && fchmod(fd, (st.st_mode & S_IRGRP) | S_IRUSR | S_IWUSR) != 0)
        rc = dfs_err_from_errno(errno);
    if (rc == 0)
        rc = disk_sync(fd);
    disk_close(&fd);
    return rc;
}

/* Removes `name` if it is a temporary file of the path in `arg`.  One that a crash has left contains the keys. */
static int remove_temporary(const char *name, void *arg)
{
    const char *path = arg, *slash = strrchr(path, '/'), *base = slash != NULL ? slash + 1 : path;
    char other[PATH_MAX];
    size_t n = strlen(base);

    if (strncmp(name, base, n) == 0 && strncmp(name + n, TEMPORARY_INFIX, strlen(TEMPORARY_INFIX)) == 0 &&
        snprintf(other, sizeof other, "%s%s", path, name + n) < (int)sizeof other)
        disk_unlink(other);
    return 0;
}

/* Several processes may write at once, so each has its own temporary file. */
static int write_file(const char *path, const struct dfs_key *k)
{
    char temporary[PATH_MAX], copy[PATH_MAX];
    struct codec c = secret_writer();

    snprintf(temporary, sizeof temporary, "%s" TEMPORARY_INFIX "%08" PRIx32, path, rand_u32());
    snprintf(copy, sizeof copy, "%s", path);
    const char *dir = dirname(copy);

    dfs_key_encode(k, &c);
    int rc = c.rc != 0 ? c.rc : disk_replace_private_file(temporary, c.out, c.n);

    secret_writer_release(&c);
    if (rc == 0)
        rc = inherit_access(temporary, path, dir);
    if (rc == 0)
        rc = disk_rename(temporary, path);
    if (rc != 0) {
        disk_unlink(temporary);
        return rc;
    }
    disk_list(dir, remove_temporary, (void *)path);
    return disk_sync_folder(dir);
}

/* Starts again if a process that finished first has removed the temporary file. */
int dfs_key_write(const char *path, const struct dfs_key *k)
{
    int rc = DFS_ENOTFOUND;

    for (int i = 0; i < WRITE_ATTEMPTS && rc == DFS_ENOTFOUND; i++)
        rc = write_file(path, k);
    return rc;
}

/* ---- the file of this process ---- */

static int set_current(const struct dfs_key *k)
{
    pthread_mutex_lock(&lock);
    if (current == NULL && sodium_init() >= 0)
        current = sodium_malloc(sizeof *current);
    if (current != NULL)
        *current = *k;
    int rc = current != NULL ? 0 : DFS_ENOMEM;

    pthread_mutex_unlock(&lock);
    return rc;
}

/* A first key that is optional must not be enforced for a moment. */
static int set_keyring(const struct shared_secrets *s)
{
    keyring_set_optional(s->is_optional);
    keyring_set_generated(s->phase != KEY_ADOPTED);
    return keyring_set(&s->keys);
}

int dfs_key_use(const struct dfs_key *k)
{
    pthread_mutex_lock(&use_lock);
    int rc = k->shared.keys.count != 0 ? set_keyring(&k->shared) : 0;

    if (rc == 0)
        rc = set_current(k);
    if (rc == 0)
        cluster_ca_use(bytes_of(k->shared.other, k->shared.other_bytes));
    pthread_mutex_unlock(&use_lock);
    return rc;
}

bool dfs_key_current(struct dfs_key *out)
{
    pthread_mutex_lock(&lock);
    bool has_one = current != NULL;

    if (has_one)
        *out = *current;
    else
        memset(out, 0, sizeof *out);
    pthread_mutex_unlock(&lock);
    return has_one;
}

void dfs_key_set_path(const char *path)
{
    snprintf(own_path, sizeof own_path, "%s", path);
}

const char *dfs_key_path(void)
{
    return own_path;
}
