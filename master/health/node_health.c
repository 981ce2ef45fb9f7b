#include "master/health/node_health.h"

#include <stdlib.h>
#include <string.h>

#include "net/health/forms.h"

struct node_health *node_health_of(struct data_node *n)
{
    if (n->health == NULL)
        n->health = calloc(1, sizeof *n->health);
    return n->health;
}

static void keep(struct data_node *n, const struct findings *told, uint64_t now_ms)
{
    struct node_health *h = realloc(n->health, sizeof *h + told->count * sizeof *h->list);

    if (h == NULL)
        return;
    n->health = h;
    h->told_ms = now_ms;
    h->told_up_ms = n->up_ms;
    h->capacity = told->capacity;
    h->count = told->count;
    memcpy(h->list, told->list, told->count * sizeof *h->list);
    for (uint32_t i = 0; i < h->count; i++)
        memcpy(h->list[i].server, n->url, sizeof n->url);
}

void node_health_take(struct data_node *n, struct bytes json, const struct loop *loop)
{
    struct findings *told = malloc(sizeof *told);

    if (told != NULL && node_health_of(n) != NULL && findings_parse(json, loop_wall_s(loop), told) == 0)
        keep(n, told, loop_now_ms(loop));
    free(told);
}
