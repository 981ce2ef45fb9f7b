/* Reads through a mapping of a file without ending the process if a page cannot be had.  The kernel sends SIGBUS when the file has
 * been truncated, when the disk cannot read the page, and when the page's memory has failed. */
#ifndef DFS_NET_SYS_BUS_GUARD_H
#define DFS_NET_SYS_BUS_GUARD_H

#include "needle/bytes.h"

/* It may be abandoned at any access to `mapped`, so it must not lock, allocate, or change anything but its own variables and a
 * buffer whose contents then do not count. */
typedef bool bus_guard_fn(struct bytes mapped, const void *arg);

/* Returns the result of inspect(), or false if it has met such a page in `mapped`.  The first call installs a handler, which leaves
 * every other SIGBUS to the action that it has replaced.  Any thread that does not block the signal. */
bool bus_guard_call(struct bytes mapped, bus_guard_fn *inspect, const void *arg);

#endif
