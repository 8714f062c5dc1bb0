// SKIP in the status file. The README runs this test anyway, to show a failure.

// The mistake: without a comparison function, sort() compares numbers as text.
const numbers = [10, 2, 1];
assertEquals([1, 2, 10], numbers.sort());
