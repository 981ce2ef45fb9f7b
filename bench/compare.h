/* `dfs benchmark compare A.json B.json`: names what differed between two runs, and then prints their figures side by side. */
#ifndef DFS_BENCH_COMPARE_H
#define DFS_BENCH_COMPARE_H

struct compare_options {
    bool json;
    double max_loss_percent; /* 100 accepts any loss */
};

/* argv are the two reports.  Returns the exit status: 1 if one cannot be read, if they have no phase in common, or if the second
 * has lost more than the options allow; 2 for wrong words. */
int compare_main(const struct compare_options *o, int argc, char **argv);

#endif
