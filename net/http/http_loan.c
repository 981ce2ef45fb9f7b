/* The loans of this process.  A loan's lock is taken before that of the list is released, so a loan cannot end during a copy, while
 * different loans are copied in parallel. */
#include "net/http/http_loan.h"

#include <string.h>

#include "needle/check.h"

static pthread_mutex_t list_lock = PTHREAD_MUTEX_INITIALIZER;
static LIST_HEAD(, http_loan) loans;

void http_loan_offer(struct http_loan *l, const struct bytes *pieces, uint32_t count)
{
    CHECK(!l->is_offered);
    *l = (struct http_loan){.is_offered = true, .pieces = pieces};
    for (uint32_t i = 0; i < count; i++) {
        CHECK(pieces[i].p != NULL);
        l->bytes += pieces[i].n;
    }
    rand_text(l->token);
    pthread_mutex_init(&l->lock, NULL);
    pthread_mutex_lock(&list_lock);
    LIST_INSERT_HEAD(&loans, l, link);
    pthread_mutex_unlock(&list_lock);
}

uint64_t http_loan_end(struct http_loan *l)
{
    if (!l->is_offered)
        return 0;
    l->is_offered = false;
    pthread_mutex_lock(&list_lock);
    LIST_REMOVE(l, link);
    pthread_mutex_unlock(&list_lock);

    pthread_mutex_lock(&l->lock);
    uint64_t copied_bytes = l->copied_bytes;
    pthread_mutex_unlock(&l->lock);
    pthread_mutex_destroy(&l->lock);
    return copied_bytes;
}

/* Returns the loan with its lock held, or NULL. */
static struct http_loan *find_and_lock(struct bytes token, uint64_t left_bytes)
{
    struct http_loan *l;

    pthread_mutex_lock(&list_lock);
    LIST_FOREACH (l, &loans, link) {
        if (!bytes_eq(token, bytes_of(l->token, RAND_TEXT_BYTES)))
            continue;
        pthread_mutex_lock(&l->lock);
        if (l->bytes - l->copied_bytes == left_bytes)
            break;
        pthread_mutex_unlock(&l->lock);
    }
    pthread_mutex_unlock(&list_lock);
    return l;
}

bool http_loan_exists(struct bytes token, uint64_t left_bytes)
{
    struct http_loan *l = find_and_lock(token, left_bytes);

    if (l == NULL)
        return false;
    pthread_mutex_unlock(&l->lock);
    return true;
}

bool http_loan_copy(struct bytes token, uint64_t left_bytes, void *out, size_t n)
{
    CHECK(n <= left_bytes);
    struct http_loan *l = find_and_lock(token, left_bytes);

    if (l == NULL)
        return false;
    uint64_t skip = l->copied_bytes;

    l->copied_bytes += n;
    for (const struct bytes *piece = l->pieces; n > 0; piece++) {
        size_t from = (size_t)min_u64(skip, piece->n);
        size_t part = (size_t)min_u64(n, piece->n - from);

        out = mempcpy(out, piece->p + from, part);
        skip -= from;
        n -= part;
    }
    pthread_mutex_unlock(&l->lock);
    return true;
}
