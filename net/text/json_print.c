#include "net/text/json_print.h"

#include <stdio.h>

static bool has_failed;

int json_print(struct jsonw *w)
{
    struct bytes text;
    int rc = jsonw_done(w, &text);

    if (rc == 0)
        printf("%.*s\n", (int)text.n, text.p);
    else
        has_failed = true;
    jsonw_release(w);
    return rc;
}

bool json_print_has_failed(void)
{
    return has_failed;
}
