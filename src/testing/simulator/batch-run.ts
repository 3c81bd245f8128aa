import { setFlagsFromString } from 'node:v8'

/**
 * Tunes V8 for programs that simulate for some seconds and then end: functions are optimised only after several times
 * more work than usual, and inlined less. With the defaults, almost half of the first simulated minute is spent on
 * compiling functions that are hardly used again (about 500 of them, 3 to 4 ms each). This affects the whole process,
 * so only a program's entry point should call it.
 */
export function tuneForBatchRun(): void {
  setFlagsFromString('--interrupt-budget=300000')
  setFlagsFromString('--max-inlined-bytecode-size-cumulative=200')
}
