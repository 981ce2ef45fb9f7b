/* Says what limited a phase of the benchmark, from the parts into which the engine has divided its requests' time.
 *
 * The largest part is the limit if it clearly leads.  But a request also waits unseen for a busy loop of the client or of a server,
 * and that looks like the network.  So their CPU time is judged first.  Anything else is called unclear.  Pure. */
#ifndef DFS_BENCH_REPORT_LIMIT_H
#define DFS_BENCH_REPORT_LIMIT_H

#include "bench/load/load.h"
#include "bench/report/run_result.h"

/* The name of a part in the sentences and in JSON. */
const char *time_part_name(enum time_part part);
/* Judges the operations of one kind.  Leaves *out alone if none has succeeded. */
void run_limit_find(const struct load_result *load, enum load_kind kind, struct run_limit *out);

#endif
