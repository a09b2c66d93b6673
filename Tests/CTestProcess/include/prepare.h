// Runs when the test bundle is loaded, also under plain `swift test`, and makes the tests independent
// of the shell that started them.
void martlet_prepare_test_process(void);
