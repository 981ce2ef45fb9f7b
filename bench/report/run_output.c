/* Files of a run. */
#include "bench/report/run_output.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "bench/report/plot.h"
#include "bench/report/run_csv.h"
#include "bench/report/run_json.h"
#include "needle/check.h"
#include "needle/err.h"

enum { JSON, CSV, SVG, FILES };

static int complain(char error[RUN_OUTPUT_ERROR_MAX], const char *path, const char *why)
{
    char line[RUN_OUTPUT_ERROR_MAX];

    snprintf(line, sizeof line, "cannot write '%.300s': %s", path, why);
    run_text_set(error, RUN_OUTPUT_ERROR_MAX, line);
    return DFS_EIO;
}

FILE *run_output_create(const char *path)
{
    return fopen(path, "ae");
}

int run_output_empty(FILE *f)
{
    /* Pipes and devices have no length. */
    return ftruncate(fileno(f), 0) == 0 || errno == EINVAL ? 0 : DFS_EIO;
}

bool run_output_same(const char *a, const char *b)
{
    struct stat x, y;

    return a != NULL && b != NULL && stat(a, &x) == 0 && stat(b, &y) == 0 && S_ISREG(x.st_mode) && x.st_dev == y.st_dev &&
           x.st_ino == y.st_ino;
}

int run_output_open(struct run_output *o, const char *json, const char *csv, const char *svg, char error[RUN_OUTPUT_ERROR_MAX])
{
    *o = (struct run_output){.paths = {json, csv, svg}};
    for (int i = 0; i < FILES; i++) {
        if (o->paths[i] == NULL || o->paths[i][0] == '\0')
            continue;
        o->files[i] = run_output_create(o->paths[i]);
        if (o->files[i] == NULL) {
            int rc = complain(error, o->paths[i], strerror(errno));
            run_output_close(o);
            return rc;
        }
        for (int k = 0; k < i; k++) {
            if (run_output_same(o->paths[k], o->paths[i])) {
                run_output_close(o);
                return complain(error, o->paths[i], "it is named twice");
            }
        }
    }
    return 0;
}

void run_output_close(struct run_output *o)
{
    for (int i = 0; i < FILES; i++) {
        if (o->files[i] != NULL)
            fclose(o->files[i]);
        o->files[i] = NULL;
    }
}

static int write_one(const struct run_output *o, int which, struct run_result *r)
{
    FILE *f = o->files[which];

    if (which == JSON)
        return o->write_json != NULL ? o->write_json(f, o->arg) : run_json_write(f, r);
    return which == CSV ? run_csv_write(f, r) : plot_write(f, &r, 1);
}

int run_output_write(struct run_output *o, struct run_result *r, char error[RUN_OUTPUT_ERROR_MAX])
{
    int first = 0;

    for (int i = 0; i < FILES; i++) {
        int rc;
        if (o->files[i] == NULL)
            continue;
        errno = 0;
        rc = run_output_empty(o->files[i]);
        if (rc == 0)
            rc = write_one(o, i, r);
        if (fclose(o->files[i]) != 0 && rc == 0)
            rc = DFS_EIO;
        o->files[i] = NULL;
        if (rc != 0 && first == 0) {
            first = rc;
            complain(error, o->paths[i], rc == DFS_EIO && errno != 0 ? strerror(errno) : dfs_err_text(rc));
        }
    }
    return first;
}
