/** Returns a task's id as operators see it. A workflow function is dispatched as the task `name()@version`. */
export function taskLabel(id: string): string {
  return id.replace(/^(.+)\(\)(@\d+)$/, 'function $1$2')
}
