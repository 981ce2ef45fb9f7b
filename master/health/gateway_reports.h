/* Keeps the reports of gateways that fail most of their requests (net/health/request_results.h), and shows them as findings.  A
 * gateway repeats its report every second, so the leader keeps it only in memory.  Runs on the master's loop. */
#ifndef DFS_MASTER_HEALTH_GATEWAY_REPORTS_H
#define DFS_MASTER_HEALTH_GATEWAY_REPORTS_H

#include "master/health/cluster_findings.h"
#include "net/health/request_results.h"

#define GATEWAY_REPORTS_MAX 16u

struct http_params;

/* Zeroed, it is empty. */
struct gateway_reports {
    struct gateway_report {
        char address[ADDR_TEXT_MAX];
        char kind[32];     /* "S3" */
        uint64_t until_ms; /* loop time; from then on the entry is free */
        struct request_verdict verdict;
    } v[GATEWAY_REPORTS_MAX];
};

/* Stores or retracts a report, as the parameters of /gateway/report say.  A full table ignores further gateways.  *is_news tells
 * whether the findings may have changed.  DFS_EINVAL. */
int gateway_reports_take(struct gateway_reports *all, const struct http_params *params, uint64_t now_ms, bool *is_news);
/* Adds a finding for each report.  Call it on the leader, after check_policies(). */
void check_gateway_reports(const struct cluster_check *check, const struct gateway_reports *all);

#endif
