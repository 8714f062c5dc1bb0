// A test can ask for its own path.

// Env: TEST_FILE_NAME

assertTrue(/[\\/]directives[\\/]test-file-name\.js$/.test(TEST_FILE_NAME), TEST_FILE_NAME);
assertTrue(read(TEST_FILE_NAME).includes('A test can ask for its own path'));
