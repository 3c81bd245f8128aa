/**
 * Calls `action` once the microtask queue is empty, and before any timer or I/O callback can run.
 *
 * Node.js runs the callbacks of `process.nextTick` that a microtask has added only after all other microtasks. Any
 * fixed number of `await`s would be too few for some function, and `setImmediate` would let I/O into a turn.
 */
export function afterMicrotasks(action: () => void): void {
  void Promise.resolve().then(() => process.nextTick(action))
}

export function microtasksDrained(): Promise<void> {
  return new Promise(afterMicrotasks)
}
