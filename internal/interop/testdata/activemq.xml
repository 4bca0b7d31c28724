<!-- The parts of Classic's default configuration that a client can notice. Tests paste the manual's settings into a copy. -->
<beans xmlns="http://www.springframework.org/schema/beans" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
  xsi:schemaLocation="http://www.springframework.org/schema/beans http://www.springframework.org/schema/beans/spring-beans.xsd
    http://activemq.apache.org/schema/core http://activemq.apache.org/schema/core/activemq-core.xsd">
  <broker xmlns="http://activemq.apache.org/schema/core" useJmx="false">
    <destinationPolicy>
      <policyMap>
        <policyEntries>
          <policyEntry topic=">">
            <pendingMessageLimitStrategy><constantPendingMessageLimitStrategy limit="1000"/></pendingMessageLimitStrategy>
          </policyEntry>
        </policyEntries>
      </policyMap>
    </destinationPolicy>
    <plugins>
      <bean xmlns="http://www.springframework.org/schema/beans" class="interop.ConfiguredActiveMQ$PrintNoDelay"/>
      <bean xmlns="http://www.springframework.org/schema/beans" class="interop.ConfiguredActiveMQ$PrintAudit"/>
    </plugins>
    <transportConnectors>
    </transportConnectors>
  </broker>
</beans>
