#include "net/local_store.h"

static struct local_store *registered;

void local_store_set(struct local_store *s)
{
    registered = s;
}

struct local_store *local_store_get(void)
{
    return registered;
}
