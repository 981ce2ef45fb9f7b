"""An agent.Agent on another host.  That host runs this module, with its own address as the argument."""
import multiprocessing.connection
import os
import sys

from kit.fs.agent import Agent

PORT = 24


class RemoteAgent:
    def __init__(self, host, directory, user):
        self.connection = multiprocessing.connection.Client((host, PORT))
        self.connection.send((str(directory), user))

    def begin(self, *call):
        """Does not wait.  result() must follow."""
        self.connection.send(call)

    def is_waiting(self):
        return not self.connection.poll()

    def result(self):
        return self.connection.recv()

    def call(self, *call):
        self.begin(*call)
        return self.result()

    def end(self):
        self.call()
        self.connection.close()


def relay(connection):
    agent = Agent(*connection.recv())
    while call := connection.recv():
        connection.send(agent.call(*call))
    agent.end()
    connection.send(None)


def serve(host):
    listener = multiprocessing.connection.Listener((host, PORT), backlog=16)
    while True:
        with listener.accept() as connection:
            if os.fork() == 0:
                relay(connection)
                os._exit(0)


if __name__ == '__main__':
    serve(sys.argv[1])
