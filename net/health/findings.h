/* What is wrong, as a list that a person can act on.  A volume server makes one of itself (volume/health), and a master one of the
 * cluster (master/health).  `dfs status`, the pages, the metrics and /readyz only show such a list, so they cannot disagree.
 * Pure; any thread. */
#ifndef DFS_NET_HEALTH_FINDINGS_H
#define DFS_NET_HEALTH_FINDINGS_H

#include <stdbool.h>
#include <stdint.h>

#include "net/addr.h"

#define FINDINGS_MAX 32u
#define FINDING_TEXT_MAX 640u
/* What was looked at longer ago than this is called old. */
#define FINDINGS_OLD_S 15u

/* Also the exit status of `dfs status`. */
enum severity { SEVERITY_FINE, SEVERITY_AT_RISK, SEVERITY_UNREADABLE };

/* Causes stand before their effects: of equally grave findings the earlier kind is told first. */
#define FINDING_KINDS_EACH(X) \
    X(NO_LEADER, "no_leader") \
    X(NO_MASTER, "no_master") \
    X(SERVER_DOWN, "server_down") \
    X(FOLDER_GONE, "folder_gone") \
    X(BROKEN, "broken") \
    X(UNREADABLE, "unreadable") \
    X(CORRUPT, "corrupt") \
    X(BEHIND, "behind") \
    X(FEW_COPIES, "few_copies") \
    X(DISK_FULL, "disk_full") \
    X(READ_ONLY, "read_only") \
    X(MASTERS, "masters") \
    X(SLOW, "slow") \
    X(SPACE, "space") \
    X(CERTIFICATE, "certificate") \
    X(PLACEMENT, "placement") \
    X(UNKNOWN, "unknown") \
    X(OTHER, "other")

#define FINDING_ENUM(id, name) FINDING_##id,
enum finding_kind { FINDING_KINDS_EACH(FINDING_ENUM) FINDING_KINDS };

/* Its texts are whole sentences, without markup; they may hold any bytes of a path. */
struct finding {
    enum finding_kind kind;
    enum severity severity;        /* SEVERITY_FINE: only worth knowing */
    uint64_t since_s;              /* wall clock */
    char server[ADDR_TEXT_MAX];    /* "host:port" that it is about; or "" */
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
    uint64_t made_s;                    /* wall clock */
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

/* Until the space is used up at today's rate; infinite when it is not. */
double capacity_days_left(const struct capacity *c);
/* "1.2 TB of 4.0 TB are free. At 10.0 GB a day that lasts for 122 days, until 2027-04-26."  Returns out. */
const char *capacity_words(const struct capacity *c, uint64_t now_s, char out[FINDING_TEXT_MAX]);

#endif
