#include "gateway/fs/fuse/flags.h"

#include <stdio.h>
#include <string.h>

#include "needle/check.h"

/* The lists of words in this file have spaces between their patterns.  A `*` at the end of a pattern stands for any text. */

static const struct {
    unsigned flag;
    const char *on, *off;
} switches[] = {
    {MOUNT_READ_ONLY, "ro", "rw"},
    {MOUNT_SUID, "suid", "nosuid"},
    {MOUNT_DEV, "dev", "nodev"},
    {MOUNT_NOEXEC, "noexec", "exec"},
    {MOUNT_SYNC, "sync", "async"},
    {MOUNT_ALLOW_OTHER, "allow_other", "noallow_other"},
    {MOUNT_NO_NAME_CACHE, "lookupcache=none", "lookupcache=positive lookupcache=pos lookupcache=all"},
    {MOUNT_IDMAP, "idmap", "noidmap"},
    {MOUNT_EXPORT, "export", ""},
    {MOUNT_WRITEBACK, "writeback", "nowriteback"},
    {MOUNT_DIRSYNC, "dirsync", ""},
    {MOUNT_LIMITED, "limited", ""},
    {MOUNT_REMOUNT, "remount", ""},
};

/* libfuse does not get these. */
#define OWN_FLAGS ((unsigned)(MOUNT_NO_NAME_CACHE | MOUNT_IDMAP | MOUNT_EXPORT | MOUNT_LIMITED | MOUNT_WRITEBACK | MOUNT_DIRSYNC))

#define CONTEXT_WORDS "context=* fscontext=* defcontext=* rootcontext=*"

static const char *const ignored_words[] = {
    /* These have values, and set no flag. */
    CONTEXT_WORDS,
    "exclusive=*",
    /* For mount(8) and systemd. */
    "defaults auto noauto _netdev nofail user users nouser owner group silent loud x-* X-* comment=* user=* helper=* uhelper=*",
    /* Reads never change the atime. */
    "atime noatime relatime norelatime strictatime nostrictatime diratime nodiratime lazytime nolazytime",
    "iversion noiversion nomand",
    /* mount(8) copies these from the table of mounts for a remount. */
    "default_permissions user_id=* group_id=* seclabel",
    /* The transport of NFS. */
    "bg fg tcp udp proto=* port=* vers=* nfsvers=* minorversion=* rsize=* wsize=* timeo=* retrans=* retry=* nconnect=* namlen=*",
    "addr=* clientaddr=* mountaddr=* mounthost=* mountport=* mountproto=* mountvers=* resvport noresvport",
    /* Options of NFS that promise no more than every mount does. */
    "hard intr nointr ac cto nocto lock nolock local_lock=* sec=sys acl noacl fsc nofsc rdirplus nordirplus",
    "sharecache nosharecache actimeo=* acregmin=* acregmax=* acdirmin=* acdirmax=*",
};

static const struct {
    const char *words, *reason;
} objections[] = {
    {.words = "soft softerr", .reason = "operations always wait for the end of an outage"},
    {.words = "noac actimeo=0 acregmax=0 acdirmax=0", .reason = "attributes are always cached for up to a second"},
    {.words = "sec=krb5* xprtsec=*", .reason = "a key authenticates and encrypts instead; see keyFile in `man dfs-mount`"},
};

static bool matches(struct bytes word, struct bytes pattern)
{
    if (pattern.p[pattern.n - 1] != '*')
        return bytes_eq(word, pattern);
    return word.n >= pattern.n - 1 && memcmp(word.p, pattern.p, pattern.n - 1) == 0;
}

static bool is_listed(struct bytes word, const char *list)
{
    while (*list != '\0') {
        size_t n = strcspn(list, " ");

        if (matches(word, bytes_of(list, n)))
            return true;
        list += n + strspn(list + n, " ");
    }
    return false;
}

bool mount_flags_next(struct bytes *list, struct bytes *word)
{
    bool is_quoted = false;
    size_t n = 0;

    if (list->n == 0)
        return false;
    for (; n < list->n && (is_quoted || list->p[n] != ','); n++)
        is_quoted ^= list->p[n] == '"';
    *word = bytes_of(list->p, n);
    size_t taken = min_u64(n + 1, list->n);

    *list = bytes_of(list->p + taken, list->n - taken);
    return true;
}

bool mount_flags_is_context(struct bytes word)
{
    return is_listed(word, CONTEXT_WORDS);
}

const char *mount_flags_objection(struct bytes word)
{
    for (size_t i = 0; i < ARRAY_LEN(objections); i++)
        if (is_listed(word, objections[i].words))
            return objections[i].reason;
    return NULL;
}

bool mount_flags_apply(unsigned *flags, struct bytes word)
{
    for (size_t i = 0; i < ARRAY_LEN(switches); i++) {
        if (is_listed(word, switches[i].on)) {
            *flags |= switches[i].flag;
            return true;
        }
        if (is_listed(word, switches[i].off)) {
            *flags &= ~switches[i].flag;
            return true;
        }
    }
    for (size_t i = 0; i < ARRAY_LEN(ignored_words); i++)
        if (is_listed(word, ignored_words[i]))
            return mount_flags_objection(word) == NULL;
    return word.n == 0;
}

const char *mount_flags_writeback_objection(unsigned flags)
{
    if ((flags & MOUNT_WRITEBACK) == 0)
        return NULL;
    if ((flags & MOUNT_EXPORT) != 0)
        return "NFS clients rely on changes that are durable when they return, so leave out export";
    if ((flags & MOUNT_SYNC) != 0)
        return "it delays commits, so leave out sync";
    return (flags & MOUNT_DIRSYNC) != 0 ? "it delays commits, so leave out dirsync" : NULL;
}

/* The defaults of libfuse are those of the set without flags. */
void mount_flags_format(unsigned flags, char out[MOUNT_FLAGS_TEXT_MAX])
{
    snprintf(out, MOUNT_FLAGS_TEXT_MAX, "subtype=dfs,%snoatime", (flags & MOUNT_ONE_USER) != 0 ? "" : "default_permissions,");
    for (size_t i = 0; i < ARRAY_LEN(switches); i++)
        if ((flags & switches[i].flag & ~OWN_FLAGS) != 0)
            snprintf(out + strlen(out), MOUNT_FLAGS_TEXT_MAX - strlen(out), ",%s", switches[i].on);
}
