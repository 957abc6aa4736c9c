// Draws the cluster of several runs on one page, each at the instant that best shows the reason for its verdict.

async function drawStill(figure) {
  const cluster = new Cluster(readRun(await unpacked(figure.dataset.run)));
  const elements = { time: figure.querySelector("time"), play: make("span"), drawing: figure.querySelector("div") };
  new ClusterPicture(cluster, new Cursor(cluster), elements);
  for (const button of figure.querySelectorAll("button")) button.replaceWith(make("span.node-name", button.textContent));
  for (const node of figure.querySelectorAll("[data-log]")) node.removeAttribute("data-log");
  figure.hidden = !cluster.nodes.length;
}

Promise.all([...document.querySelectorAll(".still")].map(drawStill)).then(() => (document.documentElement.dataset.ready = "yes"));
