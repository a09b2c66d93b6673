// Runs when the test bundle is loaded, and makes plain `swift test` run one test at a time. By
// default all tests start at once on one small thread pool, where those with timeouts starve. A
// package has no other way to change that default. Scripts/test.sh runs several processes instead.
void martlet_run_tests_serially(void);
