#include "net/text/json_print.h"

#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <unistd.h>

static atomic_bool has_failed;
static int kept_stdout = -1; /* -1 unless the text is diverted */

void json_print(struct jsonw *w)
{
    struct bytes text;

    if (jsonw_done(w, &text) != 0)
        has_failed = true;
    else if (kept_stdout == -1)
        printf("%.*s\n", (int)text.n, text.p);
    else if (dprintf(kept_stdout, "%.*s\n", (int)text.n, text.p) < 0)
        has_failed = true;
    jsonw_release(w);
}

void json_print_divert_text(void)
{
    kept_stdout = fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    if (kept_stdout == -1 || dup2(STDERR_FILENO, STDOUT_FILENO) == -1)
        has_failed = true;
    (void)setvbuf(stdout, NULL, _IOLBF, 0); /* so that remarks and errors stay in order */
}

bool json_print_has_failed(void)
{
    return has_failed;
}
