/* What a gateway that holds partitions and the leader (master/sets/verdict.h) agree on for reports of failing work.
 *
 * The fields are parameters of /gateway/report.  A gateway sends them every second while it has something to say, and once more to
 * retract it. */
#ifndef DFS_NET_HEALTH_GATEWAY_FAULTS_H
#define DFS_NET_HEALTH_GATEWAY_FAULTS_H

#include <stdint.h>

#include "net/addr.h"

/* The gateway's service: "s3" or "fs". */
#define GATEWAY_FAULT_SERVICE "service"
/* With a number from 0: the peer address of a gateway with which work fails, and its DfsPb__PeerFaultKind. */
#define GATEWAY_FAULT_PEER    "peer%u"
#define GATEWAY_FAULT_KIND    "peer%u.fault"
#define GATEWAY_FAULTS_MAX    4u
/* The number of the service's gateways that the sender knows, including itself. */
#define GATEWAY_FAULT_KNOWN   "gateways"

/* Those fields at the sender. */
struct failing_peers {
    const char *service;
    uint32_t known, count;
    struct failing_peer {
        char address[ADDR_TEXT_MAX];
        uint32_t kind;
    } list[GATEWAY_FAULTS_MAX];
};

#endif
