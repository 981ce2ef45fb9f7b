/* What is wrong, as a list that a person can act on.  A volume server makes one of itself (volume/health), and a master one of the
 * cluster (master/health).  `dfs status`, the pages, the metrics and /readyz only show such a list, so they cannot disagree.
 * Pure; any thread. */
#ifndef DFS_NET_HEALTH_FINDINGS_H
#define DFS_NET_HEALTH_FINDINGS_H

#include <stdbool.h>
#include <stdint.h>

#include "net/addr.h"
#include "net/text/reporter.h"

#define FINDINGS_MAX 32u
#define FINDING_TEXT_MAX 640u
/* What was looked at longer ago than this is called old. */
#define FINDINGS_OLD_S 15u

/* Also the exit status of `dfs status`. */
enum severity { SEVERITY_FINE, SEVERITY_AT_RISK, SEVERITY_UNREADABLE };

/* Causes stand before their effects: of equally grave findings the earlier kind is told first. */
#define FINDING_KINDS_EACH(X) \
    X(NO_LEADER, "no_leader", "no master leads") \
    X(NO_MASTER, "no_master", "no master is reached") \
    X(SERVER_DOWN, "server_down", "a volume server is down") \
    X(UNREACHABLE, "unreachable", "a volume server is unreachable from another server") \
    X(DISK_FAILED, "disk_failed", "a disk hangs or returns errors") \
    X(DIRECTORY_MISSING, "folder_gone", "a data folder is gone") \
    X(BROKEN, "broken", "the files of a volume are broken") \
    X(UNREADABLE, "unreadable", "a volume has no current copy") \
    X(CORRUPT, "corrupt", "a record is corrupt") \
    X(STALE, "behind", "a copy is not up to date") \
    X(UNDER_REPLICATED, "few_copies", "files have too few copies") \
    X(DISK_FULL, "disk_full", "a disk is full") \
    X(READ_ONLY, "read_only", "a volume takes no writes") \
    X(NO_WRITES, "no_writes", "new files are refused") \
    X(MASTERS, "masters", "a master is down or in trouble") \
    X(SLOW, "slow", "a disk is slow") \
    X(SPACE, "space", "space runs out") \
    X(CERTIFICATE, "certificate", "a certificate expires") \
    X(SECURITY, "security", "the security settings have a weakness") \
    X(PLACEMENT, "placement", "a copy is not in its place") \
    X(UNKNOWN, "unknown", "not all is known yet") \
    X(OTHER, "other", "something needs an operator")

#define FINDING_ENUM(id, name, words) FINDING_##id,
enum finding_kind { FINDING_KINDS_EACH(FINDING_ENUM) FINDING_KINDS };

/* Its texts are whole sentences, without markup; they may hold any bytes of a path.  One that ends in a command ends its line. */
struct finding {
    enum finding_kind kind;
    enum severity severity;        /* SEVERITY_FINE: only worth knowing */
    uint64_t since_s;              /* wall clock */
    char server[ADDR_TEXT_MAX];    /* "host:port" that it is about; or "" */
    const char *folder;            /* a volume server's own: the `dir` of the folder that it is about; or NULL */
    char what[FINDING_TEXT_MAX];
    char doing[FINDING_TEXT_MAX];  /* what dfs does about it, and how long that takes; or "" */
    char advice[FINDING_TEXT_MAX]; /* what to do or to type; or "" */
};

struct capacity {
    uint64_t total_bytes;
    uint64_t free_bytes;    /* that files may still take */
    uint64_t bytes_per_day; /* by which that shrinks; 0: it does not, or it is too early to tell */
};

/* Zeroed, it is empty.  Too large for a stack. */
struct findings {
    uint64_t made_s;                    /* wall clock: when the oldest of its facts was learnt */
    uint64_t sent_s;                    /* of one that was parsed: its sender's wall clock; 0 = not told */
    enum severity verdict;              /* of the gravest */
    char summary[2 * FINDING_TEXT_MAX]; /* to be read first */
    struct capacity capacity;
    uint32_t of_kind[FINDING_KINDS];    /* those that are not fine, also if left out */
    uint32_t count, left_out;
    struct finding list[FINDINGS_MAX];  /* the gravest first */
};

/* "fine", "at risk", "unreadable"; "server_down".  Static. */
const char *severity_name(enum severity severity);
const char *finding_kind_name(enum finding_kind kind);

/* The list of a server that has not looked yet: that is not "fine". */
void findings_init(struct findings *all, const char *server, uint64_t now_s);
/* Makes it empty, without touching all of its memory. */
void findings_clear(struct findings *all, uint64_t now_s);
/* Copies as much as is used. */
void findings_copy(struct findings *to, const struct findings *from);
/* One without texts or time; server may be "". */
struct finding finding_of(enum finding_kind kind, enum severity severity, const char *server);
/* Adds a sentence to a text of FINDING_TEXT_MAX bytes.  The first is cut to fit, later ones are left out. */
void finding_say(char *text, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* Appends a sentence to f->advice.  One that does not fit is added to `all` as a note, so that it is not lost. */
void finding_advise(struct findings *all, struct finding *f, const char *sentence);
/* One that speaks into such a text. */
struct reporter finding_reporter(char *text, uint64_t now_s);
/* Copies it to its place in the order. */
void findings_add(struct findings *all, const struct finding *f);
/* The first of that kind and server, or NULL. */
const struct finding *findings_find(const struct findings *all, enum finding_kind kind, const char *server);
/* Those without a time get the one that they had before, or now_s. */
void findings_date(struct findings *all, const struct findings *before, uint64_t now_s);
/* The summary becomes what is gravest, if anything is wrong, and then `standing`. */
void findings_summarize(struct findings *all, const char *standing);
/* Says the texts of all findings, one line per call. */
void findings_report(const struct findings *all, const struct reporter *s);
/* Whether something has come or gone; other figures in the texts do not count. */
bool findings_differ(const struct findings *a, const struct findings *b);
/* Seconds since made_s. */
uint64_t findings_age_s(const struct findings *all, uint64_t now_s);

/* Until the space is used up at today's rate; infinite when it is not. */
double capacity_days_left(const struct capacity *c);
/* "1.2 TB of 4.0 TB are free. At 10.0 GB a day that lasts for 122 days, until 2027-04-26."  Returns out. */
const char *capacity_describe(const struct capacity *c, uint64_t now_s, char out[FINDING_TEXT_MAX]);

#endif
