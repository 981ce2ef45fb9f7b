/* Whether this process is short of CPU time: it uses nearly all that its control group and its processors allow, or one of its
 * loops waits for a CPU half of the time, whoever takes that.
 *
 * Its own work is then late, and so is that of peers under the same load.  A call that timed out would be repeated, and the
 * retries and their TLS handshakes would take the CPU time that the work needs, also after the load has ended.  So the process
 * waits longer for its peers, and blames none of them sooner.  A process with time to spare does not, so a node that is overloaded
 * alone is still found faulty.  Leases never depend on this. */
#ifndef DFS_NET_SYS_CPU_SHORTAGE_H
#define DFS_NET_SYS_CPU_SHORTAGE_H

#include <stdint.h>

/* It leaves the leader 10 s to let clients work without a node that fails meanwhile. */
#define CPU_SHORTAGE_GRACE_MS 5000u

/* Measures the use since the last second.  Call it about that often, or more.  One thread only. */
void cpu_shortage_tick(void);
/* Measures how long the calling loop has waited for a CPU.  Call it when the loop starts, and at least after each tick.  A loop
 * with a low priority always waits, and shows no shortage.  Returns the percentage of its recent time in which it ran or waited. */
uint64_t cpu_shortage_measure_loop(void);

/* The rest is for any thread, and cheap. */

/* What is added to each wait for a node of the cluster: CPU_SHORTAGE_GRACE_MS during a shortage and just after it, or else 0. */
uint32_t cpu_shortage_grace_ms(void);
/* Whether the process has lately had more work than CPU time.  Only that explains a response that is later than the grace.  Beside
 * busy neighbors a process may always wait, and its real faults must not be excused for ever. */
bool cpu_shortage_is_acute(void);
/* Whether a shortage has lately lasted for several seconds.  *millicpus becomes the thousandths of a CPU that the process may use
 * if it has used them up, or else 0. */
bool cpu_shortage_has_lasted(uint32_t *millicpus);

#endif
