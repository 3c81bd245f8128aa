import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parse, parseAllDocuments } from 'yaml'
import { root } from '../conventions/project.js'

type Environment = Record<string, string>

interface Probe {
  readonly httpGet: { readonly scheme: string; readonly port: string; readonly path: string }
}

interface Container extends Record<'startupProbe' | 'livenessProbe' | 'readinessProbe', Probe> {
  readonly args: string[]
  readonly env: { name: string; value?: string; valueFrom?: { fieldRef: { fieldPath: string } } }[]
  readonly ports: { name: string; containerPort: number }[]
}

/** The `spec` fields that the tests read, merged across all kinds of Kubernetes resource. */
interface Spec {
  readonly publishNotReadyAddresses: boolean
  readonly podManagementPolicy: string
  readonly template: { spec: { terminationGracePeriodSeconds: number; containers: Container[] } }
}

export interface Service {
  readonly entrypoint?: readonly string[]
  readonly command?: readonly string[]
  readonly healthcheck?: { readonly test: readonly string[] }
  readonly volumes: readonly string[]
  readonly ports?: readonly string[]
  readonly restart?: string
  readonly read_only: boolean
  readonly cap_drop: readonly string[]
  readonly environment: Environment
  readonly stop_grace_period: string
}

export const readDeployFile = (path: string) => readFileSync(join(root, 'deploy', path), 'utf8')

function assignments(text: string, prefix: string): Environment {
  return Object.fromEntries(
    [...text.matchAll(new RegExp(`^${prefix}(\\w+)=(.*)$`, 'gm'))].map((match) => match.slice(1)),
  )
}

export function specOf(kind: string): Spec {
  const all = parseAllDocuments(readDeployFile('kubernetes/holdfast.yaml'))
  return all.find((document) => document.get('kind') === kind)!.toJS().spec
}

export const pod = specOf('StatefulSet').template.spec
export const container = pod.containers[0]!
export const services: Record<string, Service> = parse(readDeployFile('compose.yaml'), { merge: true }).services
export const unit = assignments(readDeployFile('systemd/holdfast.service'), '')
export const unitEnvironment = assignments(readDeployFile('systemd/holdfast.service'), 'Environment=')
export const imageEnvironment = assignments(readDeployFile('Dockerfile'), 'ENV ')

/** Computes a pod's environment like the kubelet, which expands `$(NAME)` only if that variable is defined earlier. */
export function podEnvironment(name: string): Environment {
  const fields: Environment = { 'metadata.name': name, 'metadata.namespace': 'holdfast' }
  const env: Environment = {}
  for (const { name, value, valueFrom } of container.env) {
    env[name] =
      value?.replaceAll(/\$\((\w+)\)/g, (all, used) => env[used] ?? all) ?? fields[valueFrom!.fieldRef.fieldPath]!
  }
  return { ...imageEnvironment, ...env }
}
