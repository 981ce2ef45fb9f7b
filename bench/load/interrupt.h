/* Interrupts of a run: the first SIGINT or SIGTERM ends the load under way and nothing else, so that what was measured is still
 * told, and what was written deleted.  Another one, a second or more later, ends the program: `timeout` and terminals may send the
 * first one twice.
 *
 * Main thread; the threads of loops block all signals. */
#ifndef DFS_BENCH_LOAD_INTERRUPT_H
#define DFS_BENCH_LOAD_INTERRUPT_H

/* From here on.  stop: how to end what is under way, called in the signal handler; NULL when there is nothing to end. */
void interrupt_catch(void (*stop)(void *arg), void *arg);

/* Whether one came.  Nothing more is begun then. */
bool interrupt_came(void);

#endif
