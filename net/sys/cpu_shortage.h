/* Whether this process is short of CPU time: it uses nearly all that its control group and its processors allow.
 *
 * Its own work is then late, and so is that of peers under the same load.  A call that timed out would close its connection, and
 * the TLS handshakes of the retries would take the CPU time that the work needs, also after the load has ended.  So the process
 * waits longer for its peers, and blames none of them sooner.  A process with time to spare does not, so a node that is overloaded
 * alone is still found faulty.  Leases never depend on this. */
#ifndef DFS_NET_SYS_CPU_SHORTAGE_H
#define DFS_NET_SYS_CPU_SHORTAGE_H

#include <stdint.h>

/* It leaves the leader 10 s to let clients work without a node that fails meanwhile. */
#define CPU_SHORTAGE_GRACE_MS 5000u

/* Measures the use since the last second.  Call it about that often, or more.  One thread only. */
void cpu_shortage_tick(void);
/* What is added to each wait for a node of the cluster: CPU_SHORTAGE_GRACE_MS during a shortage and just after it, or else 0.  Any
 * thread; cheap. */
uint32_t cpu_shortage_grace_ms(void);
/* If a shortage has lately lasted for several seconds, the thousandths of a CPU that the process may use; or else 0.  Any thread.
 */
uint32_t cpu_shortage_millicpus(void);

#endif
