// A host that runs as an ordinary Deployment. hosts.yaml sets its variables.
import { connect } from 'holdfast'
import { createApp, entity, expose } from 'holdfast/app'

const Counter = entity(
  'counter',
  {
    initialState: () => ({ count: 0 }),
    events: {
      increased(state) {
        state.count += 1
      },
    },
  },
  {
    schemas: { increase: [] },
    commands: {
      increase(ctx) {
        ctx.emit('increased')
        return ctx.state.count
      },
    },
    views: { count: (state) => state.count },
  },
)

// A certificate cannot list the addresses of future pods, but the app's covers their DNS names.
const { POD_IP, POD_NAMESPACE } = process.env
const podName = `${POD_IP.replaceAll('.', '-')}.${POD_NAMESPACE}.pod.cluster.local`

await createApp(await connect(), {
  name: 'game',
  entities: [Counter],
  listen: '0.0.0.0:7100',
  advertise: `${podName}:7100`,
  http: '0.0.0.0:7800',
  // Also serves the probes.
  metrics: '0.0.0.0:7901',
  // Keep this below the pod's terminationGracePeriodSeconds.
  shutdownGracePeriod: '25s',
  authenticate: () => null,
  expose: [expose(Counter, { commands: ['increase'], views: ['count'], authorize: 'everybody' })],
})
