import { isRunnable } from '../model/entity/definition.js'
import { useApiOf } from './monitoring/opentelemetry.js'

/** Imports the module of an app, and returns its exports. A CommonJS module has its exports in `module.exports`. */
export async function importApp(url: string): Promise<Record<string, unknown>> {
  useApiOf(url)
  const namespace: Record<string, unknown> = await import(url)
  const required = namespace['module.exports']
  if (required === undefined) return namespace
  return isRunnable(required) ? { default: required } : { ...required }
}
