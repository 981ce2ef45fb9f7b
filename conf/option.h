/* Options, each known once: command-line flag, dfs.ini key, type, unit, default, range and help text all come from one table
 * row, and so do `-h`, the man pages' lists and the annotated dfs.ini.
 *
 * Names.  An option of a daemon is `-x` in `dfs volume` and `-volume.x` in `dfs server`; shared ones have no prefix.  In
 * `dfs server` an unprefixed name is taken when only the master or only the volume server has it; the gateways'
 * options always need `nbd.`, `s3.` or `fs.`.  `-x v`, `-x=v`, `--x=v`; a boolean is `-x` or `-x=false`.
 * The last of a repeated option wins.  Precedence: command line, -options file, dfs.ini, WEED_* variables,
 * master.toml, DFS_* variables (environment.h), default (memory_defaults.h); but see seaweedfs_variable_wins().
 *
 * Main thread, at the start and at SIGHUP.  Strings live until config_release(). */
#ifndef DFS_CONF_OPTION_H
#define DFS_CONF_OPTION_H

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#define OPTION_NAME_MAX 80 /* bytes of a name on the command line, its daemon's prefix included */

enum option_type {
    OPTION_BOOL,   /* bool */
    OPTION_U16,    /* uint16_t */
    OPTION_U32,    /* uint32_t */
    OPTION_U64,    /* uint64_t, scaled */
    OPTION_DOUBLE, /* double */
    OPTION_BYTES,    /* uint64_t; written "4096", "4k", "4m", "10g" (powers of 1024) */
    OPTION_DURATION, /* uint32_t milliseconds; written "500ms", "1m30s", "1h", or a bare number of seconds */
    OPTION_TEXT,   /* const char * */
    OPTION_ADDRESSES, /* const char *: a list of host:port, written in any form of address_forms.h */
    OPTION_CHOICE, /* int: index into the choices */
    OPTION_IGNORED, /* accepted with one line: dfs does not need it */
    OPTION_REFUSED, /* exit 2 with the help text as the reason */
};

/* `dfs help` keeps this order under each of its headings, and IN_RANGE() relies on it. */
enum command_id {
    CMD_SERVER,
    CMD_MASTER,
    CMD_VOLUME,
    CMD_NBD, /* the first of the gateways, which follow each other */
    CMD_S3,
    CMD_FS,
    CMD_INIT,
    CMD_JOIN,
    CMD_CONFIG,
    CMD_PROBE,
    CMD_BENCHMARK,
    CMD_OBJECTS,
    CMD_CLEANUP,
    CMD_MIX,
    CMD_RECORDS,
    CMD_BENCHMARK_S3,
    CMD_AGENT,
    CMD_PLOT,
    CMD_COMPARE,
    CMD_LS,
    CMD_PUT,
    CMD_GET,
    CMD_RM,
    CMD_UPLOAD,
    CMD_DOWNLOAD,
    CMD_DELETE,
    CMD_NBD_CREATE,
    CMD_NBD_LS,
    CMD_NBD_INFO,
    CMD_NBD_RESIZE,
    CMD_NBD_SET,
    CMD_NBD_RELEASE,
    CMD_NBD_MIGRATE,
    CMD_NBD_RM,
    CMD_NBD_SNAPSHOT,
    CMD_NBD_CLONE,
    CMD_NBD_ROLLBACK,
    CMD_NBD_RENAME,
    CMD_NBD_IMPORT,
    CMD_NBD_EXPORT,
    CMD_NBD_RESTORE,
    CMD_NBD_KEY,
    CMD_NBD_ATTACH,
    CMD_NBD_DETACH,
    CMD_S3_KEY,
    CMD_S3_ALLOW,
    CMD_S3_POLICY,
    CMD_S3_ROLE,
    CMD_S3_BUCKET,
    CMD_S3_TARGET,
    CMD_S3_IMPORT,
    CMD_S3_CHECK,
    CMD_FS_CREATE,
    CMD_FS_LS,
    CMD_FS_INFO,
    CMD_FS_SET,
    CMD_FS_RM,
    CMD_FS_CLIENTS,
    CMD_FS_EVICT,
    CMD_FS_KEY,
    CMD_FS_SNAPSHOT,
    CMD_FS_CLONE,
    CMD_FS_CHECK,
    CMD_MOUNT,
    CMD_UMOUNT,
    CMD_CSI_CONTROLLER,
    CMD_CSI_NODE,
    CMD_STATUS,
    CMD_TOP,
    CMD_DU,
    CMD_NODE_LS,
    CMD_DISK_LS,
    CMD_VOLUME_LS,
    CMD_COLLECTION_LS,
    CMD_UNDO,
    CMD_PURGE,
    CMD_CLUSTER,
    CMD_OK_TO_STOP,
    CMD_NODE_RM,
    CMD_BALANCE,
    CMD_DRAIN,
    CMD_DISK_DRAIN,
    CMD_MOVE,
    CMD_ACCEPT,
    CMD_SEAL,
    CMD_UNSEAL,
    CMD_COLLECTION_SET,
    CMD_COLLECTION_RM,
    CMD_EC_STATUS,
    CMD_EC_POLICY,
    CMD_EC_ENCODE,
    CMD_EC_DISCARD,
    CMD_EC_JOIN,
    CMD_EC_ADOPT,
    CMD_SCRUB,
    CMD_VACUUM,
    CMD_DISK_REPLACE,
    CMD_DISK_CLEAR,
    CMD_JOURNAL_CHECK,
    CMD_JOURNAL_REBUILD,
    CMD_JOURNAL_ACCEPT,
    CMD_JOURNAL_UNPIN,
    CMD_BACKUP,
    CMD_RESTORE,
    CMD_CHECK,
    CMD_FIX,
    CMD_EXPORT,
    CMD_SHOW,
    CMD_CERT,
    CMD_TOKEN,
    CMD_KEY_STATUS,
    CMD_KEY_ROTATE,
    CMD_KEY_ENFORCE,
    CMD_KEY,
    CMD_SECRET,
    CMD_COUNT
};

/* The scope of an option: a bit for each command that takes it, and flags.  `dfs server` also takes the options of all daemons. */
typedef __uint128_t option_scope;
#define IN(command) ((option_scope)1 << CMD_##command)
#define IN_RANGE(first, last) (2 * IN(last) - IN(first))
#define SCOPE_FLAG(n) ((option_scope)1 << (CMD_COUNT + (n)))
#define SHARED SCOPE_FLAG(0)      /* an option of a daemon that has no prefix in `dfs server` */
#define LIVE SCOPE_FLAG(1)        /* a change takes effect at SIGHUP, by master_server_tune() or volume_server_tune() */
#define TAKES_DASH SCOPE_FLAG(2)  /* it names a file, and - means standard input or output */

#define IN_DAEMONS (IN(MASTER) | IN(VOLUME) | SHARED)
#define IN_GATEWAYS (IN(NBD) | IN(S3) | IN(FS))
#define IN_PEERS    (IN(S3) | IN(FS))          /* the gateways that have a peer port, and so an address of their own */
#define IN_PROCESS (IN_DAEMONS | IN_GATEWAYS) /* an option of the process, which the gateways have too */
#define IN_TOOLS (IN(LS) | IN(UPLOAD) | IN(DOWNLOAD) | IN(DELETE) | IN(UNDO) | IN(PURGE))
#define IN_LISTS (IN(NODE_LS) | IN(DISK_LS) | IN(VOLUME_LS) | IN(COLLECTION_LS))
#define IN_EC (IN(EC_STATUS) | IN(EC_POLICY) | IN(EC_ENCODE) | IN(EC_DISCARD) | IN(EC_ADOPT))
#define IN_CODE (IN(COLLECTION_SET) | IN(EC_POLICY))
#define IN_MOVES (IN(BALANCE) | IN(DRAIN) | IN(DISK_DRAIN) | IN(MOVE))
#define IN_MACHINES (IN(TOKEN) | IN(KEY_STATUS) | IN(KEY_ROTATE) | IN(KEY_ENFORCE) | IN(NODE_RM))
/* The administration commands that have -dryRun, and all of them. */
#define IN_CHANGES \
    (IN_MOVES | IN(ACCEPT) | IN(SEAL) | IN(UNSEAL) | IN(VACUUM) | IN(COLLECTION_SET) | IN(COLLECTION_RM) | IN(DISK_REPLACE))
#define IN_ADMIN \
    (IN_CHANGES | IN_EC | IN_LISTS | IN_MACHINES | IN(STATUS) | IN(TOP) | IN(CLUSTER) | IN(OK_TO_STOP) | IN(SCRUB) | IN(DISK_CLEAR))
#define IN_DISK_COPIES (IN(NBD_IMPORT) | IN(NBD_EXPORT) | IN(NBD_RESTORE))
#define IN_DISKS IN_RANGE(NBD_CREATE, NBD_KEY)
#define IN_DISK_REPORTS                                                                                                            \
    (IN(NBD_LS) | IN(NBD_INFO) | IN(NBD_CREATE) | IN(NBD_SNAPSHOT) | IN(NBD_CLONE) | IN(NBD_IMPORT) | IN(NBD_RESTORE) |           \
     IN(NBD_KEY))
#define IN_S3_TOOLS IN_RANGE(S3_KEY, S3_CHECK)
#define IN_LIMITS (IN(S3_BUCKET) | IN(S3_KEY) | IN(NBD_CREATE) | IN(NBD_SET) | IN(FS_CREATE) | IN(FS_SET))
#define IN_FS_REPORTS (IN(FS_CREATE) | IN(FS_LS) | IN(FS_INFO) | IN(FS_SET) | IN(FS_CLIENTS) | IN(FS_KEY) | IN(FS_CHECK))
#define IN_FS_TOOLS (IN_RANGE(FS_CREATE, MOUNT) | IN(CSI_CONTROLLER))
#define IN_JOURNALS                                                                                                                \
    (IN_DISKS | IN_S3_TOOLS | IN_FS_TOOLS | IN(JOURNAL_CHECK) | IN(JOURNAL_REBUILD) | IN(JOURNAL_ACCEPT) | IN(JOURNAL_UNPIN) |     \
     IN(SECRET) | IN(RESTORE) | IN(DU))
/* The commands that have -dryRun. */
#define IN_DRY_RUN                                                                                                                 \
    (IN_CHANGES | IN(EC_ADOPT) | IN(DELETE) | IN(UNDO) | IN(PURGE) | IN(NBD_RM) | IN(JOURNAL_ACCEPT) | IN(S3_CHECK) | IN(FIX) |    \
     IN(FS_RM) | IN(FS_CHECK) | IN(NBD_ROLLBACK) | IN(S3_BUCKET) | IN(S3_IMPORT) | IN(RESTORE))
/* The modes of the benchmark that generate load, those that keep a list of their objects, and all. */
#define IN_LOADS (IN(OBJECTS) | IN(MIX) | IN(RECORDS))
#define IN_LISTED (IN(OBJECTS) | IN(MIX) | IN(CLEANUP))
#define IN_MODES (IN_LOADS | IN(CLEANUP) | IN(AGENT))

struct option {
    const char *name;
    const char *aliases; /* comma list or NULL; each also with the daemon's prefix in `dfs server` */
    option_scope scope;
    enum option_type type;
    size_t offset;       /* in struct config */
    uint64_t scale;      /* OPTION_U64: value = number * scale; 0 = 1.  OPTION_ADDRESSES: the default port */
    double min, max;     /* of the number as written; both 0 = any */
    const char *choices; /* OPTION_CHOICE: "a|b|c" */
    const char *dflt;    /* as text; NULL = "" */
    const char *unit;    /* "MB", "s", "host:port"; NULL */
    const char *help;    /* sentences; for an ignored or refused option the reason, in lower case */
    /* A check beyond type and range: NULL or a reason (static text) why the value is refused. */
    const char *(*check)(const char *value);
};

extern const struct option option_table[];
extern const size_t option_count;

/* The headings of `dfs help`, in their order. */
enum command_group {
    GROUP_DAEMONS,
    GROUP_REPORTS,
    GROUP_FILES,
    GROUP_VOLUMES,
    GROUP_ERASURE,
    GROUP_SERVERS,
    GROUP_S3,
    GROUP_DISKS,
    GROUP_FILE_SYSTEMS,
    GROUP_RECOVERY,
    GROUP_BENCHMARKS,
    GROUP_SETUP,
};

struct command {
    const char *name;   /* one word, or two: "benchmark objects" */
    const char *args;   /* what follows the options, for usage; NULL = none */
    const char *summary;
    const char *example;
    enum command_group group;
    bool mixed;          /* options may stand behind its words too */
    bool is_destructive; /* it can delete, overwrite or move data or keys, so it is never suggested for a mistyped command */
};
extern const struct command command_table[CMD_COUNT];

/* An option applies to the command if its scope has one of these bits.  put, get and rm have the options of their older names. */
static inline option_scope command_scope(enum command_id cmd)
{
    option_scope older = cmd == CMD_PUT ? IN(UPLOAD) : cmd == CMD_GET ? IN(DOWNLOAD) : cmd == CMD_RM ? IN(DELETE) : 0;

    return (option_scope)1 << cmd | older | (cmd == CMD_SERVER ? IN(MASTER) | IN(VOLUME) | IN_GATEWAYS : 0);
}

static inline bool command_is_gateway(int cmd)
{
    return cmd == CMD_NBD || cmd == CMD_S3 || cmd == CMD_FS;
}

/* Whether the command runs until it is stopped, and reads dfs.ini. */
static inline bool command_is_daemon(int cmd)
{
    return cmd == CMD_SERVER || cmd == CMD_MASTER || cmd == CMD_VOLUME || command_is_gateway(cmd);
}

/* Whether the word is this verb or a synonym: ls and list; rm, remove and delete; new and create. */
bool command_is_verb(const char *word, const char *verb);
/* The command that argv begins with: of two words when there is one of that name.  *words is how many it took.  -1: none. */
int command_find(int argc, char *const *argv, int *words);
/* Whether the word is the first of some command of two words. */
bool command_is_group(const char *word);
/* For a word that names no command, or, where `of` is a command, none of its modes: the name that is most like it, static
 * ("benchmark objects" for "benchmark" and "objcts"); NULL when none is much like it, or when that one is destructive and the word
 * is not its exact name.  of: "" = the first word. */
const char *command_nearest(const char *of, const char *word);

/* How many letters are to be put in, left out or changed to make the one of the other, in either case; UINT_MAX for what is
 * longer than OPTION_NAME_MAX. */
unsigned name_distance(const char *a, const char *b);

struct config;

/* Sets every default.  config is zeroed by the caller. */
int option_defaults(struct config *c);

/* Parses argv[0..argc) (what follows the command's name).  *rest is the index of the first word that is no option; a command
 * without `args` refuses such words.  Words of a command that is `mixed` are moved behind its options.  Reads -options
 * and -conf files in their order of precedence.
 * 0; 1 = help was asked for (print it, exit 0); -1 = a line for each mistake was printed: exit 2.  argv is kept. */
int option_parse(struct config *c, enum command_id cmd, int argc, char **argv, int *rest);

/* One `name=value` from a file: the same rules as on the command line.  where is "file:line" for the message.  Does
 * nothing to an option that a WEED_* variable has set. */
int option_set(struct config *c, enum command_id cmd, const char *name, const char *value, const char *where);

/* The same for a section of dfs.ini: the name is looked up as `section` spells it, checked, and set only when `cmd` has it. */
int option_set_in_section(struct config *c, enum command_id cmd, enum command_id section, const char *name, const char *value,
                          const char *where);

/* Parses the value of a switch, such as "true", "no" or "1".  False for any other text. */
bool option_parse_bool(const char *text, bool *out);

/* A value from a file without the quotes around it: in buf, or the value itself. */
const char *option_unquote(const char *value, char *buf, size_t cap);

/* Whether it begins with a quote that a word processor has made, in UTF-8 or Windows-1252. */
bool option_has_typographic_quote(const char *value);

/* The option's name as this command spells it ("volume.port" in server). */
void option_spelling(const struct option *o, enum command_id cmd, char *out, size_t cap);

/* Whether the command takes this row, under its own or a prefixed name. */
bool option_applies(const struct option *o, enum command_id cmd);

/* Whether it takes it and does something with it. */
bool option_is_shown(const struct option *o, enum command_id cmd);

/* Whether its value must never be printed. */
bool option_is_secret(const struct option *o);

/* The value as it was written, or the default; OPTION_HIDDEN for a secret.  Valid until config_release(). */
const char *option_value(const struct config *c, const struct option *o);
#define OPTION_HIDDEN "(hidden)"

/* Type as help shows it: "int", "text", "a|b|c", "". */
void option_type_text(const struct option *o, char *out, size_t cap);

#endif
