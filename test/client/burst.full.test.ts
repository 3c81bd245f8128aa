import { testBursts } from './bursts.js'

testBursts([
  ...['get', 'getEntry', 'getMany', 'delete', 'expire', 'increment', 'batch'],
  ...['count', 'scanPage', 'deleteRange', 'snapshot', 'watch'],
  ...['lock', 'tryLock', 'campaign', 'observe'],
  ...['put into a table', 'put into a bucket', 'get from a bucket'],
])
