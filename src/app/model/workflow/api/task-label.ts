/** Returns a task's id as operators see it. A workflow function is dispatched as the task `name()@version`. */
export function taskLabel(id: string): string {
  return id.replace(/^(.+)\(\)(@\d+)$/, 'function $1$2')
}

export function isFunctionTaskId(id: string): boolean {
  return taskLabel(id) !== id
}

/** Returns which version of a workflow function a task runs, or null if it is another task. */
export function functionVersionOf(workflow: string, taskId: string): number | null {
  const prefix = `${workflow}()@`
  return taskId.startsWith(prefix) ? Number(taskId.slice(prefix.length)) : null
}
