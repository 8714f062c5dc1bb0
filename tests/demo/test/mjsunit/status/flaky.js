// PASS or FAIL: either is as expected. Flaky tests are marked so, until they are fixed. This one always passes, so that
// every run of the demo has the counts that the book shows.

assertTrue(true);
