/* Lets a server copy the body of a request from the memory of a client in the same process, instead of receiving it.
 *
 * The client sends only the head, with the true Content-Length, "Expect: 100-continue" and a token.  A server that finds the token
 * here copies the body piece by piece, and its handler notices no difference.  Any other server responds with "100 Continue", and
 * gets the body through the socket.  Any thread may call these functions. */
#ifndef DFS_NET_HTTP_HTTP_LOAN_H
#define DFS_NET_HTTP_HTTP_LOAN_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#include "needle/bytes.h"
#include "net/sys/rand.h"

#define HTTP_LOAN_HEADER "X-Dfs-Loan"

/* The lender owns it.  It begins zeroed. */
struct http_loan {
    bool is_offered;
    char token[RAND_TEXT_BYTES + 1];

    /* private */
    LIST_ENTRY(http_loan) link;
    const struct bytes *pieces;
    uint64_t bytes;
    pthread_mutex_t lock; /* held during a copy */
    uint64_t copied_bytes;
};

/* Offers the pieces under a new token.  The array and its bytes must stay unchanged until http_loan_end(). */
void http_loan_offer(struct http_loan *l, const struct bytes *pieces, uint32_t count);
/* Withdraws the offer, and returns how many bytes were copied, or 0 if nothing is offered.  Waits for at most one copy. */
uint64_t http_loan_end(struct http_loan *l);

/* Whether a loan has this token, and exactly so many bytes that were not copied yet. */
bool http_loan_exists(struct bytes token, uint64_t left_bytes);
/* Copies the next n <= left_bytes bytes.  Returns false if no such loan exists. */
bool http_loan_copy(struct bytes token, uint64_t left_bytes, void *out, size_t n);

#endif
