/* Reads, compares and writes the record. */
#include "cli/daemon/protection_record.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "cli/daemon/found_dirs.h"
#include "conf/security/own_allowlists.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/auth/tokens.h"
#include "net/keyring.h"
#include "net/marker_files.h"
#include "net/sys/disk.h"
#include "net/sys/guarded_call.h"
#include "net/sys/log.h"
#include "net/text/ascii.h"
#include "net/tls/tls.h"

#define RECORD_NAME      "dfs.protection"
#define RECORD_BYTES_MAX 256u
#define UPDATE_WAIT_MS   1000u

enum protection {
    CLUSTER_KEY,
    WRITE_TOKENS,
    READ_TOKENS,
    GRPC_VOLUME,
    HTTPS_VOLUME,
    GRPC_MASTER,
    HTTPS_MASTER,
    GUARD,
    VOLUME_GUARD,
    MASTER_GUARD,
    DAMAGED
};

#define BIT(protection) (1u << (protection))
#define OF_VOLUME       (BIT(CLUSTER_KEY) | BIT(WRITE_TOKENS) | BIT(READ_TOKENS) | BIT(GRPC_VOLUME) | BIT(HTTPS_VOLUME))
#define ALLOWLISTS      (BIT(GUARD) | BIT(VOLUME_GUARD) | BIT(MASTER_GUARD))
#define OF_MASTER       (BIT(CLUSTER_KEY) | BIT(GRPC_MASTER) | BIT(HTTPS_MASTER))

/* These names are stored.  GUARD stands for any allowlist of the process.  The next two are added if its daemons have different
 * ones, so that neither list can take the place of the other. */
static const char *const names[DAMAGED] = {"cluster.key_file", "jwt.signing.key", "jwt.signing.read.key", "grpc.volume",
                                           "https.volume",     "grpc.master",     "https.master",         "guard.white_list",
                                           "volume.whiteList", "master.whiteList"};

static unsigned concerning(enum command_id part)
{
    if (command_is_gateway(part))
        return BIT(CLUSTER_KEY);
    return BIT(GUARD) | (part == CMD_MASTER ? OF_MASTER | BIT(MASTER_GUARD) : OF_VOLUME | BIT(VOLUME_GUARD));
}

/* counts_shared: also if the other daemon has the same list. */
static bool has_list_apart(enum command_id daemon, bool counts_shared)
{
    return own_allowlists_have(daemon) && !own_allowlists_is_borrowed(daemon) && (counts_shared || own_allowlists_are_apart());
}

/* An optional key is not recorded, so that its introduction can be abandoned.  It satisfies a record, because no damage of a file
 * makes a key optional. */
static unsigned present(bool counts_optional)
{
    bool (*has_tokens)(enum token_use) = counts_optional ? tokens_needed : tokens_enforced;
    const bool is_on[DAMAGED] = {
        [CLUSTER_KEY] = counts_optional ? keyring_count() != 0 : keyring_enforced(),
        [WRITE_TOKENS] = has_tokens(TOKEN_WRITE),
        [READ_TOKENS] = has_tokens(TOKEN_READ),
        [GRPC_VOLUME] = tls_is_on(TLS_GRPC_VOLUME),
        [HTTPS_VOLUME] = tls_is_on(TLS_HTTP_VOLUME),
        [GRPC_MASTER] = tls_is_on(TLS_GRPC_MASTER),
        [HTTPS_MASTER] = tls_is_on(TLS_HTTP_MASTER),
        [GUARD] = own_allowlists_have(CMD_MASTER) || own_allowlists_have(CMD_VOLUME),
        [VOLUME_GUARD] = has_list_apart(CMD_VOLUME, counts_optional),
        [MASTER_GUARD] = has_list_apart(CMD_MASTER, counts_optional),
    };
    unsigned all = 0;

    for (enum protection p = 0; p < DAMAGED; p++)
        all |= is_on[p] ? BIT(p) : 0;
    return all;
}

unsigned protection_in_effect(void)
{
    return present(false);
}

static enum protection named(struct bytes line)
{
    enum protection p = 0;

    while (p < DAMAGED && !bytes_eq(line, bytes_str(names[p])))
        p++;
    return p;
}

/* A directory that cannot be searched has no record, and serves nothing either. */
static unsigned read_record(const char *dir, char path[PATH_MAX])
{
    unsigned all = 0;
    char *text = NULL;
    size_t n;

    snprintf(path, PATH_MAX, "%s/" RECORD_NAME, dir);
    if (disk_stat(path, &(struct stat){0}) != 0)
        return 0;
    if (disk_read_file(path, RECORD_BYTES_MAX, &text, &n) != 0)
        return BIT(DAMAGED);
    for (struct bytes rest = bytes_of(text, n), line; bytes_split(&rest, '\n', &line);)
        all |= line.n > 0 ? BIT(named(line)) : 0;
    free(text);
    return all != 0 ? all : BIT(DAMAGED);
}

static size_t list_names(unsigned all, const char *separator, char out[RECORD_BYTES_MAX])
{
    size_t n = 0;

    out[0] = '\0';
    for (enum protection p = 0; p < DAMAGED; p++)
        if ((all & BIT(p)) != 0)
            n += (size_t)snprintf(out + n, RECORD_BYTES_MAX - n, "%s%s", n > 0 ? separator : "", names[p]);
    return n;
}

/* An allowlist replaces no key. */
bool protection_is_configured(void)
{
    return (present(true) & ~ALLOWLISTS) != 0;
}

enum protection_lack protection_record_lack(const struct config *c, const char *dir, enum command_id part)
{
    char path[PATH_MAX], why[PROTECTION_WHY_MAX];

    if (!protection_record_objects(c, dir, part, false, why))
        return LACKS_NOTHING;
    unsigned lacking = read_record(dir, path) & concerning(part) & ~present(true);

    return (lacking & ~BIT(CLUSTER_KEY)) == 0 ? LACKS_ONLY_KEY : LACKS_MORE;
}

bool protection_record_objects(const struct config *c, const char *dir, enum command_id part, bool has_key_file,
                               char why[PROTECTION_WHY_MAX])
{
    if (c->common.accepts_weaker_security)
        return false;
    char path[PATH_MAX], list[RECORD_BYTES_MAX];
    unsigned recorded = read_record(dir, path), available = present(true) | (has_key_file ? BIT(CLUSTER_KEY) : 0);
    unsigned lacking = recorded & concerning(part) & ~available;

    /* A damaged record may have named the key of dfs.key, which is lost independently of the other settings. */
    if (lacking == 0 && ((recorded & BIT(DAMAGED)) == 0 || (available & BIT(CLUSTER_KEY)) != 0))
        return false;
    if (lacking != 0 && (lacking & ~ALLOWLISTS) == 0) {
        snprintf(why, PROTECTION_WHY_MAX,
                 "directory '%.400s' has been protected by an allowlist in -whiteList or guard.white_list, which is now missing. "
                 "Give it again. To use the cluster's list instead, start once with -acceptWeakerSecurity",
                 dir);
        return true;
    }
    list_names(lacking, ", ", list);
    if (lacking == BIT(CLUSTER_KEY))
        snprintf(list, sizeof list, "cluster.key_file or dfs.key");
    snprintf(why, PROTECTION_WHY_MAX,
             "directory '%.400s' has been protected by %s, which the security settings now lack. Restore security.toml, or name "
             "it with -security. If dfs.key is lost, start with -join and a token from `dfs token new`, or, if no "
             "master has the key, start one with -recover; the data stays. "
             "To turn that protection off, start once with -acceptWeakerSecurity",
             dir, lacking != 0 ? list : "a cluster key (presumably: its " RECORD_NAME " is damaged)");
    return true;
}

bool protection_record_admits(const struct config *c, const char *dir, enum command_id part)
{
    char why[PROTECTION_WHY_MAX];
    bool objects = protection_record_objects(c, dir, part, false, why);

    if (objects)
        log_error("%s", why);
    return !objects;
}

static const char *lock_name(enum command_id part)
{
    return command_is_gateway(part) ? found_dirs_marker(part) : part == CMD_MASTER ? MASTER_LOCK_NAME : LOCATION_LOCK_NAME;
}

/* A change of one directory's record.  It may outlive its caller, so it has copies of all that it needs. */
struct update {
    char dir[PATH_MAX];
    enum command_id part;
    bool forgets;
    unsigned added, removed;
};

static void write_record(void *arg)
{
    const struct update *u = arg;
    char path[PATH_MAX], marker[PATH_MAX + NAME_MAX], text[RECORD_BYTES_MAX];
    unsigned recorded = read_record(u->dir, path), wanted = (recorded & ~u->removed & ~BIT(DAMAGED)) | u->added;
    size_t n = list_names(wanted, "\n", text);

    if (wanted == recorded || (wanted == 0 && !u->forgets))
        return;
    snprintf(marker, sizeof marker, "%s/%s", u->dir, lock_name(u->part));
    if (disk_stat(marker, &(struct stat){0}) != 0) /* its disk is gone */
        return;
    text[n++] = '\n';
    int rc = wanted != 0 ? disk_replace_file(path, text, n) : disk_unlink(path);

    if (rc != 0)
        log_warning("cannot update '%s', which records the protection of this directory: %s", path, dfs_err_text(rc));
}

/* The write is left to finish by itself after UPDATE_WAIT_MS.  A daemon may get its key at any time, and a disk that hangs then
 * would otherwise stop the main thread, and with it the whole node. */
bool protection_record_update(const char *dir, enum command_id part, bool forgets)
{
    unsigned own = present(false) & ~(own_allowlists_have(part) ? 0 : ALLOWLISTS); /* a daemon that inherits may move elsewhere */
    struct guarded_call call = {.subject = dir, .timeout_ms = UPDATE_WAIT_MS, .run = write_record, .discard = free};

    if (guarded_call_still_hangs(&call))
        return false;
    struct update *u = malloc(sizeof *u);

    if (u == NULL) {
        log_warning("cannot record the protection of '%s': %s", dir, dfs_err_text(DFS_ENOMEM));
        return false;
    }
    *u = (struct update){.part = part,
                         .forgets = forgets,
                         .added = concerning(part) & own,
                         .removed = forgets ? concerning(part) & ~present(true) : 0};
    snprintf(u->dir, sizeof u->dir, "%s", dir);
    call.arg = u;
    if (guarded_call_run(&call))
        free(u);
    else
        log_warning("the protection of '%s' is not recorded yet, because its disk does not respond", dir);
    return true;
}
