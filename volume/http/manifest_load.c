/* Parsing manifests off the loop: see manifest_load.h. */
#include "volume/http/manifest_load.h"

#include "needle/check.h"
#include "needle/err.h"

/* Some hundred chunks: about as long as a step of the loop may take. */
#define INLINE_BYTES (16u << 10)

static void run_parse(struct work *w)
{
    struct manifest_load *x = CONTAINER_OF(w, struct manifest_load, work);
    x->rc = manifest_parse_stored(x->stored, x->compressed, &x->m);
}

static void done_parse(struct work *w)
{
    struct manifest_load *x = CONTAINER_OF(w, struct manifest_load, work);
    x->done(x, x->rc);
}

int manifest_load_start(struct manifest_load *x, struct vs_loop *l)
{
    if (!x->compressed && x->stored.n <= INLINE_BYTES)
        return manifest_parse_stored(x->stored, false, &x->m);
    if (l->data->pool == NULL) /* the server is being freed */
        return DFS_ECANCELLED;
    x->work = (struct work){.loop = l->loop, .run = run_parse, .done = done_parse};
    work_submit(l->data->pool, &x->work);
    return DFS_EAGAIN;
}
