/* A bad network between two addresses: connections that are refused, cut or silent, sockets that take and give little at a time.
 * A table for net/sys/sock.h, one per process.  Typical use:
 *
 *     bad_link_install();
 *     bad_link_add(&(struct bad_link){.port = port, .dialed = true, .end = LINK_CUT, .of_sent = true, .after = 17});
 *     ...                                // who connects to that port gets 17 bytes out, and then the connection is lost
 *     assert_int_equal(bad_link_strikes(), 1);
 *     bad_link_clear();                  // connections to come are whole again, and those that are there if nothing struck them
 *     ...
 *     bad_link_remove();                 // when every loop has ended
 *
 * The rule that finds most bugs: cut an exchange after 0, 1, 2 ... bytes until it is over before the cut, and look each time at what
 * both ends believe.  Any thread. */
#ifndef DFS_TESTS_SUPPORT_BAD_LINK_H
#define DFS_TESTS_SUPPORT_BAD_LINK_H

#include <netinet/in.h>
#include <stdint.h>

enum bad_link_end {
    LINK_WHOLE,
    LINK_CUT,    /* both ends learn of it at once */
    LINK_SILENT, /* neither does: what is sent is lost, and nothing comes */
};

struct bad_link {
    /* Which connections: who dialed, and where it is accepted.  0: any. */
    in_addr_t from, to; /* network byte order */
    uint16_t port;
    /* At which end it is felt, when both are in this process; neither: at both. */
    bool dialed, accepted;

    bool refused;          /* of connections to come */
    uint32_t step_bytes;   /* one call moves at most so many; 0: any number */
    uint32_t stutter;      /* so many calls say EAGAIN before one does something */
    uint32_t pause_ms;     /* and so do all for so long after one that did */
    enum bad_link_end end;
    bool of_sent;          /* `after` counts what this end sends, else what it receives */
    uint64_t after;
};

#define BAD_LINKS_MAX 8

void bad_link_install(void);
void bad_link_remove(void);
/* The first that fits a connection is felt. */
void bad_link_add(const struct bad_link *link);
void bad_link_clear(void);
/* Ends of connections that were refused, cut or silenced since bad_link_install(). */
uint32_t bad_link_strikes(void);

#endif
