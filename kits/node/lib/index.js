"use strict";
// index.d.ts documents this API.
const { JockoError } = require("./binary.js");
const { Cluster, startCluster } = require("./cluster.js");

const start = (options = {}) => startCluster(options);

module.exports = { start, Cluster, JockoError };
